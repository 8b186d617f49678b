/* What happens to the process around a handle: fork, exec, dlclose, a full disk. */
#include "case.h"
#include <dlfcn.h>
#include <fcntl.h>

static int ends_well(pid_t child) {
    for (int i = 0; i < 6000; i++) {
        int status;
        if (waitpid(child, &status, WNOHANG) == child) return WIFEXITED(status) && WEXITSTATUS(status) == 0;
        usleep(10000);
    }
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    return 0;
}

static void forked_child_is_refused_and_its_parent_goes_on(void) {
    zhandle_t *zh = open_handle();
    struct Stat stat;
    create(zh, "/of-parent", "");
    pid_t child = fork();
    if (!child) {
        int rc = zoo_exists(zh, "/", 0, &stat);
        /* As a destructor at its end would. */
        zookeeper_close(zh);
        _exit(rc == ZOK);
    }
    check(ends_well(child), "the child");
    check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    check(zoo_state(zh) == ZOO_CONNECTED_STATE && connections == 1, "the connection was lost");
    zookeeper_close(zh);
}

static volatile int stop;
static void *open_and_close(void *unused) {
    struct Stat stat;
    while (!stop) {
        zhandle_t *zh = open_handle();
        zoo_exists(zh, "/", 0, &stat);
        zookeeper_close(zh);
    }
    return unused;
}

/* glibc's pthread_atfork calls this, and waits in it while another thread forks. Here it always
 * waits. */
int __register_atfork(void (*before)(void), void (*parent)(void), void (*child)(void), void *library) {
    __typeof__(__register_atfork) *real = dlsym(dlopen("libc.so.6", RTLD_NOW), "__register_atfork");
    usleep(50000);
    return real(before, parent, child, library);
}

/* Whatever lock another thread holds during the fork. */
static void forked_child_can_open_its_own_handle(void) {
    pthread_t busy;
    struct Stat stat;
    pthread_create(&busy, NULL, open_and_close, NULL);
    for (int i = 0; i < 20; i++) {
        usleep(3000);
        pid_t child = fork();
        if (!child) {
            connections = 0;
            zhandle_t *zh = open_handle();
            check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists in the child");
            check_rc(zookeeper_close(zh), ZOK, "close in the child");
            _exit(0);
        }
        check(ends_well(child), "child %d", i);
    }
    stop = 1;
    pthread_join(busy, NULL);
}

static void program_that_is_started_inherits_no_descriptor(void) {
    zhandle_t *zh = open_handle();
    char line[400];
    FILE *from = popen("ls -l /proc/self/fd | grep -c 'socket:\\|eventfd\\|eventpoll'", "r");
    check(fgets(line, sizeof line, from) != NULL, "no answer");
    pclose(from);
    check(atoi(line) == 0, "%d descriptors", atoi(line));
    zookeeper_close(zh);
}

static void library_can_be_unloaded_and_loaded_again(void) {
    for (int i = 0; i < 3; i++) {
        void *library = dlopen("libzookeeper_mt.so.2", RTLD_NOW | RTLD_LOCAL);
        check(library != NULL, "%s", dlerror());
        zhandle_t *(*init)(const char *, watcher_fn, int, const clientid_t *, void *, int) = dlsym(library, "zookeeper_init");
        int (*close_handle)(zhandle_t *) = dlsym(library, "zookeeper_close");
        int before = connections;
        zhandle_t *zh = init(host, on_session, 10000, NULL, NULL, 0);
        check(zh && reaches(&connections, before + 1), "not connected");
        close_handle(zh);
        dlclose(library);
        usleep(50000);
    }
}

static void full_disk_stops_the_log_and_nothing_else(void) {
    FILE *full = fopen("/dev/full", "w");
    struct Stat stat;
    zoo_set_log_stream(full);
    zoo_set_debug_level(ZOO_LOG_LEVEL_DEBUG);
    zhandle_t *zh = open_handle();
    for (int i = 0; i < 100; i++) check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    zookeeper_close(zh);
}

static char lines[200][500];
static volatile int line_count;
static void keep_line(const char *line) {
    int at = __sync_fetch_and_add(&line_count, 1);
    if (at < 200) snprintf(lines[at], sizeof lines[at], "%s", line);
}

static int has_line(const char *one, const char *other) {
    for (int i = 0; i < line_count && i < 200; i++)
        if (strstr(lines[i], one) && strstr(lines[i], other)) return 1;
    return 0;
}

static void handle_logs_to_its_own_function(void) {
    struct Stat stat;
    zoo_set_debug_level(ZOO_LOG_LEVEL_DEBUG);
    zhandle_t *zh = zookeeper_init2(host, on_session, 10000, NULL, NULL, 0, keep_line);
    check(zh && reaches(&connections, 1), "not connected");
    check(zoo_get_log_callback(zh) == keep_line, "another function");
    check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    zookeeper_close(zh);
    check(has_line("ZOO_INFO@", "Client environment:zookeeper.version="), "no environment");
    check(has_line("ZOO_INFO@", "Initiating client connection, host="), "no start");
    check(has_line("ZOO_DEBUG@zoo_awexists@", "path [/]"), "no call");
    check(has_line("ZOO_INFO@check_events@", "session establishment complete on server 127.0.0.1:"), "no session line");
    /* What the client's own thread has to say is the handle's too. */
    check(has_line("ZOO_INFO@", "session"), "no session");
    zoo_set_debug_level(0);
    line_count = 0;
    zookeeper_close(zookeeper_init2(host, on_session, 10000, NULL, NULL, 0, keep_line));
    check(!line_count, "%d lines in silence", line_count);
}

static volatile int signals;
static void on_signal(int number) {
    (void)number;
    signals++;
}

static void signals_do_not_disturb_calls(void) {
    zhandle_t *zh = open_handle();
    struct Stat stat;
    struct itimerval often = {{0, 500}, {0, 500}}, never = {{0, 0}, {0, 0}};
    struct sigaction action = {0};
    action.sa_handler = on_signal;
    sigaction(SIGALRM, &action, NULL);
    setitimer(ITIMER_REAL, &often, NULL);
    for (int i = 0; i < 2000; i++) check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    setitimer(ITIMER_REAL, &never, NULL);
    check(signals > 10, "%d signals", signals);
    zookeeper_close(zh);
}

static const struct named cases[] = {
    CASE(forked_child_is_refused_and_its_parent_goes_on),
    CASE(forked_child_can_open_its_own_handle),
    CASE(program_that_is_started_inherits_no_descriptor),
    CASE(library_can_be_unloaded_and_loaded_again),
    CASE(full_disk_stops_the_log_and_nothing_else),
    CASE(handle_logs_to_its_own_function),
    CASE(signals_do_not_disturb_calls),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
