/* The program's code on the library's threads, and the library's code on threads that are cancelled. */
#include "case.h"

#include <dlfcn.h>

enum { MIB = 1024 * 1024 };

/* Takes this many MiB of stack, in frames that valgrind does not mistake for another stack. */
__attribute__((noinline)) static int use_stack(int mebibytes) {
    volatile char frame[MIB];
    for (int at = MIB - 1; at >= 0; at -= 1024) frame[at] = 1;
    return (mebibytes > 1 ? use_stack(mebibytes - 1) : 0) + frame[MIB - 1];
}

static pthread_t main_thread;
static volatile int in_watcher, in_completion, in_log;

static void deep_watcher(zhandle_t *zh, int type, int now, const char *path, void *context) {
    (void)zh, (void)type, (void)now, (void)path, (void)context;
    in_watcher = use_stack(12);
}

static void deep_completion(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    in_completion = use_stack(12);
}

static void deep_log(const char *line) {
    (void)line;
    if (!pthread_equal(pthread_self(), main_thread)) in_log = use_stack(12);
}

static void callbacks_have_the_stack_of_a_new_thread(void) {
    /* Twice the usual default, which no fixed size would follow. */
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, 16 * MIB);
    check(!pthread_setattr_default_np(&attributes), "no default");
    pthread_attr_destroy(&attributes);

    main_thread = pthread_self();
    zoo_set_debug_level(ZOO_LOG_LEVEL_INFO);
    zhandle_t *zh = zookeeper_init2(host, deep_watcher, 10000, NULL, NULL, 0, deep_log);
    check(reaches(&in_watcher, 12), "no watcher");
    check_rc(zoo_aexists(zh, "/", 0, deep_completion, NULL), ZOK, "aexists");
    check(reaches(&in_completion, 12) && reaches(&in_log, 12), "no completion or no line");
    zookeeper_close(zh);
}

static zhandle_t *zh;

static void expect_cancelled(pthread_t thread, const char *what) {
    void *result;
    pthread_join(thread, &result);
    check(result == PTHREAD_CANCELED, "%s: the thread was not cancelled", what);
}

static volatile int calls;
static void *call_for_ever(void *unused) {
    while (zoo_exists(zh, "/", 0, NULL) == ZOK) calls++;
    return unused;
}

static void thread_is_cancelled_between_its_calls(void) {
    zh = open_handle();
    for (int round = 0; round < 10; round++) {
        pthread_t caller;
        calls = 0;
        pthread_create(&caller, NULL, call_for_ever, NULL);
        check(reaches(&calls, 3), "no calls");
        pthread_cancel(caller);
        expect_cancelled(caller, "exists");
    }
    check_rc(zoo_exists(zh, "/", 0, NULL), ZOK, "exists");
    check_rc(zookeeper_close(zh), ZOK, "close");
}

/* Each function is left by a cancellation before it looks at its arguments, so all take these. */
typedef int request(zhandle_t *, long, long, long, long, long, long, long, long, long);

static void *call_cancelled(void *function) {
    pthread_cancel(pthread_self());
    ((request *)function)(zh, 0, 0, 0, 0, 0, 0, 0, 0, 0);
    return NULL;
}

/* The argument has their names. One whose frame cannot be unwound would abort the process. */
static void each_request_is_a_cancellation_point(void) {
    char *names = strdup(argument), *rest = names;
    zh = open_handle();
    for (char *name; (name = strsep(&rest, " "));) {
        pthread_t caller;
        void *function = dlsym(RTLD_DEFAULT, name);
        check(function != NULL, "no %s", name);
        puts(name);
        pthread_create(&caller, NULL, call_cancelled, function);
        expect_cancelled(caller, name);
    }
    free(names);
    zookeeper_close(zh);
}

static volatile int closed = -1;
static void *open_and_close_cancelled(void *unused) {
    pthread_cancel(pthread_self());
    closed = zookeeper_close(zookeeper_init(host, NULL, 10000, NULL, NULL, 0));
    pthread_testcancel();
    return unused;
}

static void cancellation_waits_for_the_end_of_init_and_close(void) {
    pthread_t caller;
    /* To write a line is a cancellation point. */
    zoo_set_debug_level(ZOO_LOG_LEVEL_INFO);
    pthread_create(&caller, NULL, open_and_close_cancelled, NULL);
    expect_cancelled(caller, "close");
    check_rc(closed, ZOK, "close");
}

static const struct named cases[] = {
    CASE(callbacks_have_the_stack_of_a_new_thread),
    CASE(thread_is_cancelled_between_its_calls),
    CASE(each_request_is_a_cancellation_point),
    CASE(cancellation_waits_for_the_end_of_init_and_close),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
