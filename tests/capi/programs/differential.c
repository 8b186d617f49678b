/*
 * Prints a trace of calls and callbacks for each seed, which is the same in every run:
 *
 *     differential seeds 127.0.0.1:PORT FIRST..END
 *
 * A seed is a session of some rounds. In a round the main thread makes calls, and then waits for
 * their callbacks. In most rounds a gate keeps the thread of callbacks waiting until then. The
 * callbacks of such a round make calls themselves, and one of them may close the handle. Other
 * rounds submit a long batch, which may lose its connection in the middle, or remove watchers while
 * their node changes.
 */
#include "case.h"

#include "differential_trace.h"

#include "differential_calls.h"
#include "differential_proxy.h"

#include "differential_batch.h"
#include "differential_races.h"

/* Callbacks. */

enum callback { NOBODY, ANY_COMPLETION, NODE_EVENT, STATE_FOR_NODE, STATE_FOR_SESSION };

/* The first callback of this kind closes the handle. */
static enum callback closer;
static int is_closed, reactions_left, has_reacted;
/* The server replays missed events in the order in which the watches are set again. */
static int is_replaying;
static char *session_context;
static int has_session_watcher;

static void close_now(void) {
    is_closed = 1;
    int rc = zookeeper_close(zh);
    say("close = %d", rc);
}

static void close_handle(void) {
    /* Differs: a close with calls in flight. */
    flush();
    close_now();
}

static void react(enum callback kind, int is_ordered) {
    if (is_closed) return;
    if (kind == closer) {
        /* It is open which watcher came first. */
        if (!is_ordered) of_callbacks.count--;
        close_handle();
    } else if (is_ordered && reactions_left > 0 && one_in(3)) {
        reactions_left--;
        has_reacted = 1;
        steps(3);
    }
}

static sem_t call_is_complete;

static void after_completion(void) {
    sem_post(&call_is_complete);
    is_replaying = 0;
    react(ANY_COMPLETION, 1);
}

static void watcher(zhandle_t *of, int type, int now, const char *path, void *context) {
    int is_of_session = has_session_watcher && context == session_context;
    enum callback kind = type != ZOO_SESSION_EVENT ? NODE_EVENT : is_of_session ? STATE_FOR_SESSION : STATE_FOR_NODE;
    int group = kind == STATE_FOR_NODE ? now : kind == NODE_EVENT && is_replaying ? 1000 : 0;
    (void)of;
    begin_line(group);
    /* Differs: a watcher after zookeeper_close has begun. The harness knows this word. */
    put("%swatcher %s: type=%d state=%d", is_closed ? "late " : "", (char *)context, type, now);
    put_path(path);
    if (type == ZOO_SESSION_EVENT) is_replaying = now == ZOO_CONNECTED_STATE;
    react(kind, !group);
}

/* The beginning and the end of a round. */

static sem_t gate_is_open, round_is_over;
static int is_gated;

static void wait_at_gate(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    await(&gate_is_open, "the gate");
}

static void begin_round(const char *name, enum callback close_in) {
    is_gated = close_in != NOBODY || !one_in(4);
    say("%s, gated=%d, closer=%d", name, is_gated, close_in);
    closer = close_in;
    reactions_left = is_gated ? 3 : 0;
    if (is_gated) check_rc(zoo_aexists(zh, "/", 0, wait_at_gate, NULL), ZOK, "the gate");
}

/* Makes the last call of a round. It is repeated as long as callbacks make calls. */
static void mark_end(void);

static void at_end(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    int goes_on = has_reacted && !is_closed && !is_over;
    has_reacted = is_replaying = 0;
    if (goes_on) mark_end();
    else sem_post(&round_is_over);
}

static void mark_end(void) { check_rc(zoo_aexists(zh, "/", 0, at_end, NULL), ZOK, "the last call"); }

static int count_threads(void) {
    char line[200];
    int count = 0;
    FILE *status = fopen("/proc/self/status", "r");
    while (status && !count && fgets(line, sizeof line, status)) sscanf(line, "Threads: %d", &count);
    check(count > 0, "the threads cannot be counted");
    fclose(status);
    return count;
}

/* Waits until no more than `count` threads of the handle under test are left. Nothing else shows
 * that Apache's library has finished with a session, or that no callback can follow. */
static void await_threads(int count) {
    const int main_and_other_session = 3;
    for (time_t limit = time(NULL) + PATIENCE_S; count_threads() > main_and_other_session + count; usleep(1000)) {
        check(time(NULL) < limit, "the threads of the handle do not end");
    }
}

static void await_close(void) {
    if (!is_over) proxy_await_end();
    await_threads(0);
}

static void end_round(void) {
    may_wait = 1;
    is_settled = 0;
    if (is_gated) sem_post(&gate_is_open);
    await(&round_is_over, "the last completion");
    await_auths();
    if (is_closed) await_close();
    else say("state=%d unrecoverable=%d timeout=%d", zoo_state(zh), is_unrecoverable(zh), zoo_recv_timeout(zh));
    closer = NOBODY;
    is_settled = 1;
    print_lines();
}

/* The rounds. */

static void plain_round(void) {
    begin_round("calls", one_in(12) ? (enum callback)(ANY_COMPLETION + roll(2)) : NOBODY);
    steps(10);
    mark_end();
    end_round();
}

/* Begins a round in which calls lose their requests or their replies. */
static void begin_loss(const char *name, enum loss loss, int closes_one_in) {
    begin_round(name, one_in(closes_one_in) ? (enum callback)(ANY_COMPLETION + roll(4)) : NOBODY);
    is_settled = 0;
    steps(5);
    flush();
    say("from here on, %s are lost", loss == REQUESTS ? "requests" : "replies");
    may_wait = 0;
    loses = loss;
    steps(4);
}

/* The session has ended. All of its callbacks are due before the gate opens. */
static void end_session(void) {
    proxy_await_end();
    await_threads(1);
    is_over = 1;
    end_round();
}

static void cut_round(int expires) {
    begin_loss(expires ? "expiry" : "cut", one_in(2) ? REQUESTS : REPLIES, expires ? 2 : 5);
    char last[80];
    snprintf(last, sizeof last, "%s" LAST_PATH, prefix);
    cuts_at_once = loses == REQUESTS && one_in(3);
    struct call *call = new_call("the last request");
    if (cuts_at_once) returned(zoo_exists(zh, last, 0, NULL));
    else submitted(zoo_async(zh, last, path_done, call));
    await(&last_is_lost, "the last request");
    for (int left = roll(4); left > 0; left--) interfere();
    proxy_cut();
    proxy_accept();
    say("from here on, calls wait for the connection");
    /* Its completion follows the replayed events. */
    submitted(zoo_aexists(zh, *prefix ? root : "/", 0, stat_done, new_call("exists")));
    if (one_in(4)) add_auth("digest");
    steps(3);
    mark_end();
    if (expires) proxy_expire();
    proxy_connect();
    if (expires) return end_session();
    flush();
    end_round();
}

static void batch_round(void) {
    enum loss loss = one_in(4) ? NOTHING : one_in(3) ? REPLIES : REQUESTS;
    is_gated = reactions_left = cuts_at_once = 0;
    while (!sem_trywait(&call_is_complete)) {}
    int answered = submit_batch(loss);
    for (int i = 0; i < answered; i++) await(&call_is_complete, "the calls before the cut");
    if (loss != NOTHING) {
        await(&last_is_lost, "the first lost call");
        proxy_cut();
        proxy_accept();
        proxy_connect();
    }
    flush();
    say_tree(loss, answered);
    mark_end();
    end_round();
}

static void wrong_credentials_round(void) {
    begin_loss("wrong credentials", REQUESTS, 2);
    mark_end();
    add_auth("unknown");
    end_session();
}

static void close_at_gate(int rc, const void *data) {
    (void)data;
    await(&gate_is_open, "the gate");
    say("add_auth completes with %d", rc);
    close_now();
    sem_post(&round_is_over);
}

/* Apache's library calls this completion on its IO thread, where no call may wait. */
static void close_in_completion_of_credentials(void) {
    say("add_auth = %d", zoo_add_auth(zh, "digest", "eve:word", 8, close_at_gate, NULL));
    sem_post(&gate_is_open);
    await(&round_is_over, "the close");
}

/* Differs: a replacement while a state is due. */
static void replace_session_watcher(void) {
    has_session_watcher = !one_in(4);
    say("set_watcher %d", has_session_watcher);
    put(" = %d", zoo_set_watcher(zh, has_session_watcher ? watcher : NULL) == watcher);
    zoo_set_context(zh, session_context = draw_context());
}

static void open_session(void) {
    char hosts[300] = "";
    int has_chroot = one_in(2);
    has_session_watcher = !one_in(6);
    check_rc(zoo_create(other, "/seed-", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_PERSISTENT_SEQUENTIAL, root, sizeof root), ZOK, "the root");
    for (int i = 0; i < COUNT(nodes); i++) {
        char path[80];
        snprintf(path, sizeof path, "%s%s", root, nodes[i]);
        if (one_in(2)) zoo_create(other, path, "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0);
    }
    char batches[80];
    snprintf(batches, sizeof batches, "%s/batches", root);
    create(other, batches, "");
    prefix = has_chroot ? "" : root;
    /* Apache's library pauses at the end of its list. */
    for (int i = 0; i < 8; i++) sprintf(hosts + strlen(hosts), "%s127.0.0.1:%d", i ? "," : "", proxy_port);
    if (has_chroot) strcat(hosts, root);
    say("init chroot=%d watcher=%d", has_chroot, has_session_watcher);
    session_context = contexts[3];
    zh = zookeeper_init(hosts, has_session_watcher ? watcher : NULL, 120000, NULL, session_context, 0);
    check(zh != NULL, "no handle: %s", strerror(errno));
    zoo_set_servers_resolution_delay(zh, -1);
    proxy_accept();
    proxy_connect();
    mark_end();
    end_round();
}

static void run_seed(unsigned long seed) {
    printf("seed %lu\n", seed);
    dice = seed * 0x9e3779b97f4a7c15u;
    is_closed = is_over = is_gated = reactions_left = call_count = batch_count = 0;
    last_node = nodes[0];
    new_node_one_in = one_in(2) ? 3 : 20;
    last_context = contexts[0];
    open_session();
    for (int left = 4 + roll(8), cuts = 0; left > 0 && !is_closed && !is_over; left--) {
        if (one_in(8)) replace_session_watcher();
        if (left == 1 && one_in(4)) cut_round(1);
        else if (left == 1 && one_in(5)) wrong_credentials_round();
        else if (one_in(8) && cuts++ < 2) cut_round(0);
        else if (one_in(10) && batch_count < 2) batch_round();
        else if (one_in(10)) race_round();
        else plain_round();
    }
    if (!is_closed) {
        if (is_over) steps(6);
        if (!is_over && one_in(6)) close_in_completion_of_credentials();
        else close_handle();
        await_close();
    }
    print_lines();
}

static void seeds(void) {
    unsigned long seed, end;
    check(sscanf(argument, "%lu..%lu", &seed, &end) == 2, "no range of seeds: %s", argument);
    sem_t *const all[] = {&last_is_lost, &auth_is_done, &gate_is_open, &round_is_over, &batch_is_cut, &call_is_complete, &race_call_is_complete};
    for (int i = 0; i < COUNT(all); i++) sem_init(all[i], 0, 0);
    main_thread = pthread_self();
    proxy_listen();
    other = open_at(host, 120000);
    for (; seed < end; seed++) run_seed(seed);
    zookeeper_close(other);
}

int main(int argc, char **argv) { return run_case(argc, argv, (const struct named[]){CASE(seeds), {0}}); }
