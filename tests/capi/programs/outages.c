/* What a program and its operator see while no server can be reached, and while all is well. */
#include "case.h"

#include <time.h>

#include "relay.h"

static long milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* For a case whose session watcher cannot run, or that has several handles. */
static void await_connection(zhandle_t *zh, int is_wanted) {
    for (int i = 0; (zoo_state(zh) == ZOO_CONNECTED_STATE) != is_wanted; i++) {
        check(i < 6000, "the state stays %d", zoo_state(zh));
        usleep(5000);
    }
}

static volatile int may_return;
static void occupy_event_thread(int rc, const struct Stat *stat, const void *data) {
    on_stat(rc, stat, data);
    while (!may_return) usleep(1000);
}

static void credentials_of_an_outage_do_not_wait_for_the_event_thread(void) {
    char path[64];
    zhandle_t *owner = open_handle();
    check_rc(zoo_add_auth(owner, "digest", "app:word", 8, NULL, NULL), ZOK, "add_auth");
    check_rc(zoo_create(owner, "/own-", "", 0, &ZOO_CREATOR_ALL_ACL, ZOO_EPHEMERAL_SEQUENTIAL, path, sizeof path), ZOK, "create");

    zhandle_t *zh = zookeeper_init(relay_start(REFUSES), NULL, 10000, NULL, NULL, 0);
    check_rc(zoo_aexists(zh, "/", 0, occupy_event_thread, NULL), ZOK, "aexists");
    check(reaches(&completions, 1), "no completion");
    /* Apache's library refuses them between two attempts. */
    while (zoo_add_auth(zh, "digest", "app:word", 8, NULL, NULL) != ZOK) {}
    check_rc(zoo_exists(zh, "/", 0, NULL), ZCONNECTIONLOSS, "exists");
    relay_set(PASSES);
    await_connection(zh, 1);
    check_rc(zoo_set(zh, path, "x", 1, -1), ZOK, "set");
    may_return = 1;
    zookeeper_close(zh);
    zookeeper_close(owner);
}

static volatile int lines;
static void count_line(const char *line) {
    puts(line);
    lines++;
}

static void each_outage_is_logged_as_an_error(void) {
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zhandle_t *zh = zookeeper_init2(relay_start(REFUSES), NULL, 10000, NULL, NULL, 0, count_line);
    check(reaches(&lines, 1), "no line at the start");
    relay_set(PASSES);
    await_connection(zh, 1);
    int before = lines;
    relay_set(CLOSES);
    check(reaches(&lines, before + 1), "no line for the lost connection");
    zookeeper_close(zh);
}

static void healthy_session_logs_no_warning(void) {
    zoo_set_debug_level(ZOO_LOG_LEVEL_WARN);
    /* The server cuts this timeout, and the password is sent without TLS. */
    zhandle_t *zh = zookeeper_init2(host, NULL, 1000000, NULL, NULL, 0, count_line);
    await_connection(zh, 1);
    check_rc(zoo_add_auth(zh, "digest", "app:word", 8, NULL, NULL), ZOK, "add_auth");
    check_rc(zoo_exists(zh, "/", 0, NULL), ZOK, "exists");
    check(zoo_recv_timeout(zh) < 1000000, "the server grants any timeout");
    zookeeper_close(zh);
    check(lines == 0, "%d lines", lines);
}

static void calls_in_an_outage_end_at_once_without_a_storm(void) {
    long start = milliseconds();
    zhandle_t *zh = zookeeper_init(relay_start(CLOSES), NULL, 10000, NULL, NULL, 0);
    /* If each waited for the next round of attempts, they would take a quarter of an hour. */
    for (int i = 0; i < 1000; i++) {
        check_rc(zoo_exists(zh, "/", 0, NULL), ZCONNECTIONLOSS, "exists");
        check(milliseconds() - start < 60000, "only %d calls in a minute", i);
    }
    int attempts = relay_connections;
    long took = milliseconds() - start;
    check(attempts <= 30 + took / 50, "%d connections in %ld ms", attempts, took);
    zookeeper_close(zh);
}

/* Returns how many milliseconds a close takes in this outage. A unit test has its time limits. */
static long close_in(enum relay_mode outage) {
    zhandle_t *zh = open_at(relay_start(PASSES), 10000);
    relay_set(outage);
    if (outage == CLOSES) await_connection(zh, 0);
    long start = milliseconds();
    check_rc(zookeeper_close(zh), ZOK, "close");
    return milliseconds() - start;
}

static void close_ends_without_a_connection(void) { close_in(CLOSES); }

static void close_waits_for_a_silent_server_and_ends(void) {
    long took = close_in(SWALLOWS);
    check(took >= 1499, "only %ld ms", took);
}

static const struct named cases[] = {
    CASE(credentials_of_an_outage_do_not_wait_for_the_event_thread),
    CASE(each_outage_is_logged_as_an_error),
    CASE(healthy_session_logs_no_warning),
    CASE(calls_in_an_outage_end_at_once_without_a_storm),
    CASE(close_ends_without_a_connection),
    CASE(close_waits_for_a_silent_server_and_ends),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
