/* Calls that register something are repeated. The live bytes after 10 N rounds are those after N rounds. */
#include "case.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <malloc.h>
#include <semaphore.h>

/* The allocator's caches count as live. The smallest block in each round would be 28,800 bytes. */
enum { N = 100, TOLERANCE = 16000 };

static zhandle_t *zh;
static char node[40], data[400];
static sem_t is_done;
static volatile int events;

static void watcher(zhandle_t *of, int type, int now, const char *path, void *context) {
    (void)of, (void)now, (void)path, (void)context;
    if (type != ZOO_SESSION_EVENT) events++;
}

static void void_done(int rc, const void *unused) {
    (void)unused;
    last_rc = rc;
    sem_post(&is_done);
}
static void stat_done(int rc, const struct Stat *stat, const void *unused) { (void)stat, void_done(rc, unused); }
static void names_done(int rc, const struct String_vector *names, const void *unused) { (void)names, void_done(rc, unused); }
static void names_stat_done(int rc, const struct String_vector *names, const struct Stat *stat, const void *unused) {
    (void)names, stat_done(rc, stat, unused);
}
static void data_done(int rc, const char *value, int len, const struct Stat *stat, const void *unused) {
    (void)value, (void)len, stat_done(rc, stat, unused);
}

/* Returns the result of an asynchronous call. */
static int completed(int rc) {
    if (rc != ZOK) return rc;
    while (sem_wait(&is_done)) {}
    return last_rc;
}

#define OK(call) check_rc(call, ZOK, #call)

static void await_callbacks(void) { OK(completed(zoo_aexists(zh, "/", 0, stat_done, NULL))); }

static const char *child(long number) {
    static char path[80];
    snprintf(path, sizeof path, "%s/%ld", node, number);
    return path;
}

static long live_bytes(void) {
    await_callbacks();
    struct mallinfo2 heap = mallinfo2();
    return (long)(heap.uordblks + heap.hblkhd);
}

static void begin(void) {
    sem_init(&is_done, 0, 0);
    zh = open_at(host, 30000);
    zoo_set_servers_resolution_delay(zh, -1);
    OK(zoo_create(zh, "/growth-", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_PERSISTENT_SEQUENTIAL, node, sizeof node));
}

static void path_done(int rc, const char *path, const void *unused) { (void)path, void_done(rc, unused); }

/* Brings this library's bounded buffers to their full size. */
static void fill_buffers(void) {
    char path[10000] = "/";
    /* The read buffer grows to 64 KiB when a reply first arrives in pieces. */
    memset(path + 1, 'x', sizeof path - 2);
    OK(completed(zoo_async(zh, path, path_done, NULL)));
    /* The thread of callbacks keeps 256 KiB of buffers of up to 2 KiB. */
    path[1900] = 0;
    for (int i = 0; i < 150; i++) OK(completed(zoo_async(zh, path, path_done, NULL)));
}

static void repeat(void (*round)(long)) {
    fill_buffers();
    for (long i = 1; i <= N; i++) round(i);
    long before = live_bytes();
    for (long i = N + 1; i <= 10 * N; i++) round(i);
    long growth = live_bytes() - before;
    printf("%ld bytes more\n", growth);
    check(growth < TOLERANCE, "the memory grows");
}

/* Changes the node, and checks the number of all events so far. */
static void end(int expected_events) {
    OK(zoo_set(zh, node, "", 0, -1));
    await_callbacks();
    check(events == expected_events, "%d events, not %d", events, expected_events);
    zookeeper_close(zh);
}

/* Alternates between the form of a read with a flag and that with a watcher. */
#define READ(plain, watched, ...) (round / 6 % 2 ? plain(zh, node, 1, __VA_ARGS__) : watched(zh, node, watcher, NULL, __VA_ARGS__))

static void read_again(long round) {
    struct String_vector names = {0};
    struct Stat stat;
    if (round % 6 == 0) OK(READ(zoo_exists, zoo_wexists, &stat));
    if (round % 6 == 1) OK(READ(zoo_get, zoo_wget, data, &(int){sizeof data}, &stat));
    if (round % 6 == 2) OK(READ(zoo_get_children, zoo_wget_children, &names));
    if (round % 6 == 3) OK(READ(zoo_get_children2, zoo_wget_children2, &names, &stat));
    if (round % 6 == 4) OK(zoo_wgetconfig(zh, watcher, NULL, data, &(int){sizeof data}, &stat));
    if (round % 6 == 5) check_rc(zoo_wexists(zh, child(0), watcher, NULL, &stat), ZNONODE, "a missing node");
    deallocate_String_vector(&names);
}

static void same_watcher_takes_no_memory(void) { begin(), repeat(read_again), end(1); }

static void submit_again(long round) {
    if (round % 5 == 0) OK(completed(READ(zoo_aexists, zoo_awexists, stat_done, NULL)));
    if (round % 5 == 1) OK(completed(READ(zoo_aget, zoo_awget, data_done, NULL)));
    if (round % 5 == 2) OK(completed(READ(zoo_aget_children, zoo_awget_children, names_done, NULL)));
    if (round % 5 == 3) OK(completed(READ(zoo_aget_children2, zoo_awget_children2, names_stat_done, NULL)));
    if (round % 5 == 4) OK(completed(zoo_agetconfig(zh, 1, data_done, NULL)));
}

static void same_watcher_of_asynchronous_reads_takes_no_memory(void) { begin(), repeat(submit_again), end(1); }

/* The event is under way while the second read sets the watch again. */
static void fire(long round) {
    OK(zoo_wexists(zh, node, watcher, (void *)round, NULL));
    OK(zoo_aset(zh, node, "", 0, -1, on_stat, NULL));
    OK(zoo_wexists(zh, node, watcher, (void *)round, NULL));
    await_callbacks();
}

static void fired_watchers_leave_no_memory(void) { begin(), repeat(fire), end(20 * N); }

static void fail(long round) {
    check_rc(zoo_wget(zh, child(round), watcher, NULL, data, &(int){1}, NULL), ZNONODE, "get");
    check_rc(completed(zoo_awget(zh, child(-round), watcher, NULL, data_done, NULL)), ZNONODE, "aget");
    check_rc(zoo_awget(zh, "/a/", watcher, (void *)round, data_done, NULL), ZBADARGUMENTS, "a bad path");
}

static void failed_reads_leave_no_memory(void) { begin(), repeat(fail), end(0); }

static void set_and_remove(long round) {
    void *context = (void *)round;
    OK(zoo_wexists(zh, node, watcher, context, NULL));
    if (round % 3) OK(zoo_remove_watches(zh, node, ZWATCHTYPE_DATA, watcher, context, round % 3 == 1));
    else OK(completed(zoo_aremove_watches(zh, node, ZWATCHTYPE_DATA, watcher, context, 0, (void_completion_t *)void_done, NULL)));
    check_rc(zoo_wexists(zh, child(round), watcher, NULL, NULL), ZNONODE, "a missing node");
    OK(zoo_remove_all_watches(zh, child(round), ZWATCHTYPE_ANY, round % 2));
}

static void removed_watchers_leave_no_memory(void) {
    begin();
    /* This one stays on the node. */
    OK(zoo_wexists(zh, node, watcher, NULL, NULL));
    repeat(set_and_remove);
    end(1);
}

static void log_in(long round) { OK(completed(zoo_add_auth(zh, "digest", round % 2 ? "ann:word" : "bob:word", 8, void_done, NULL))); }

static void same_login_takes_no_memory(void) { begin(), repeat(log_in), end(0); }

/* Ports of this process that refuse connections. */
static int closed_ports[5 * N];

static void set_servers(long round) {
    char list[100];
    snprintf(list, sizeof list, "%s,127.0.0.1:%d", host, closed_ports[(round - 1) / 2]);
    OK(zoo_set_servers(zh, list));
    check(zoo_get_current_server(zh) != NULL, "no server");
    await_callbacks();
}

static void server_lists_leave_no_memory(void) {
    for (int i = 0; i < 5 * N; i++) {
        struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
        socklen_t len = sizeof own;
        int bound = socket(AF_INET, SOCK_STREAM, 0);
        check(!bind(bound, (void *)&own, len) && !getsockname(bound, (void *)&own, &len), "no port");
        closed_ports[i] = ntohs(own.sin_port);
    }
    begin();
    /* A longer list may move the handle. Lists of the same length do not. */
    char list[100];
    snprintf(list, sizeof list, "%s,127.0.0.1:%d", host, closed_ports[0]);
    zookeeper_close(zh);
    zh = open_at(list, 30000);
    repeat(set_servers);
    end(0);
}

static void lock_and_unlock(long round) {
    int (*lock)(zhandle_t *, const char *, const char *, int, int64_t *) = dlsym(RTLD_DEFAULT, "zkb_lock");
    int (*unlock)(zhandle_t *, int64_t) = dlsym(RTLD_DEFAULT, "zkb_unlock");
    int64_t fence, other;
    OK(lock(zh, child(round), "first", -1, &fence));
    check_rc(lock(zh, child(round), "second", 0, &other), ZOPERATIONTIMEOUT, "a held lock");
    OK(unlock(zh, fence));
}

static void locks_leave_no_memory(void) {
    /* A client that merges remembers the sizes of the lists that it has read. That table is bounded, but too large to fill here. */
    setenv("ZOO_MERGE_READS", "0", 1);
    begin(), repeat(lock_and_unlock), end(0);
}

static const struct named cases[] = {
    CASE(same_watcher_takes_no_memory),
    CASE(same_watcher_of_asynchronous_reads_takes_no_memory),
    CASE(fired_watchers_leave_no_memory),
    CASE(failed_reads_leave_no_memory),
    CASE(removed_watchers_leave_no_memory),
    CASE(same_login_takes_no_memory),
    CASE(server_lists_leave_no_memory),
    CASE(locks_leave_no_memory),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
