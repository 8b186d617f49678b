/*
 * What the cases share. Each case is a function, named after its claim, and runs in a process of
 * its own:
 *
 *     program CASE CONNECT_STRING [ARGUMENT]
 *
 * It exits with 0 if the claim holds, and with 3 if the library returned a wrong result. A case
 * that crashes or hangs fails too. The programs are built with Apache's header and library only.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

static const char *host, *argument;

/* Ends the case unless `holds`. */
__attribute__((format(printf, 2, 3))) static void check(int holds, const char *what, ...) {
    if (holds) return;
    va_list values;
    va_start(values, what);
    vprintf(what, values);
    va_end(values);
    putchar('\n');
    fflush(stdout);
    _exit(3);
}

static void check_rc(int rc, int expected, const char *what) {
    check(rc == expected, "%s: %d (%s), not %d", what, rc, zerror(rc), expected);
}

/* Waits up to 20 s until `*what` is at least `count`. */
static int reaches(volatile int *what, int count) {
    for (int i = 0; i < 4000 && *what < count; i++) usleep(5000);
    return *what >= count;
}

/* The session's state as its watcher was last told, and how often it was told of a connection. */
static volatile int state, connections;
static void on_session(zhandle_t *zh, int type, int now, const char *path, void *context) {
    (void)zh, (void)path, (void)context;
    if (type != ZOO_SESSION_EVENT) return;
    state = now;
    if (now == ZOO_CONNECTED_STATE) connections++;
}

static zhandle_t *open_at(const char *at, int timeout) {
    int before = connections;
    zhandle_t *zh = zookeeper_init(at, on_session, timeout, NULL, NULL, 0);
    check(zh != NULL, "no handle for %s: %s", at, strerror(errno));
    check(reaches(&connections, before + 1), "not connected to %s", at);
    return zh;
}

static zhandle_t *open_handle(void) { return open_at(host, 10000); }

static void create(zhandle_t *zh, const char *path, const char *data) {
    check_rc(zoo_create(zh, path, data, (int)strlen(data), &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), ZOK, path);
}

/* Completions that count. */
static volatile int completions, last_rc = 12345;
static void on_void(int rc, const void *data) {
    (void)data;
    last_rc = rc;
    completions++;
}
static void on_stat(int rc, const struct Stat *stat, const void *data) {
    (void)stat;
    on_void(rc, data);
}

struct named {
    const char *name;
    void (*run)(void);
};
#define CASE(name) {#name, name}

static int run_case(int argc, char **argv, const struct named *cases) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    zoo_set_debug_level(getenv("CASE_LOG") ? atoi(getenv("CASE_LOG")) : 0);
    check(argc >= 3, "usage: %s CASE CONNECT_STRING [ARGUMENT]", argv[0]);
    host = argv[2];
    argument = argc > 3 ? argv[3] : "";
    for (; cases->name; cases++) {
        if (!strcmp(cases->name, argv[1])) {
            cases->run();
            return 0;
        }
    }
    check(0, "no such case: %s", argv[1]);
    return 1;
}
