/* What watchers are told, how often, and in which order. */
#include "case.h"

struct heard {
    volatile int events, states, last_type, last_state;
    char last_path[700];
};
static void hear(zhandle_t *zh, int type, int now, const char *path, void *context) {
    struct heard *heard = context;
    (void)zh;
    snprintf(heard->last_path, sizeof heard->last_path, "%s", path);
    heard->last_type = type;
    heard->last_state = now;
    if (type == ZOO_SESSION_EVENT) heard->states++;
    else heard->events++;
}

static void watcher_is_told_once_however_often_it_was_set(void) {
    zhandle_t *zh = open_handle();
    struct heard twice = {0}, other = {0};
    struct Stat stat;
    struct String_vector names;
    char data[10];
    int len = sizeof data;
    create(zh, "/once", "");
    for (int i = 0; i < 5; i++) check_rc(zoo_wexists(zh, "/once", hear, &twice, &stat), ZOK, "wexists");
    check_rc(zoo_wget(zh, "/once", hear, &twice, data, &len, &stat), ZOK, "wget");
    check_rc(zoo_wget_children(zh, "/once", hear, &twice, &names), ZOK, "wget_children");
    deallocate_String_vector(&names);
    check_rc(zoo_wexists(zh, "/once", hear, &other, &stat), ZOK, "wexists");
    check_rc(zoo_delete(zh, "/once", -1), ZOK, "delete");
    check(reaches(&twice.events, 1) && reaches(&other.events, 1), "no event");
    usleep(100000);
    check(twice.events == 1 && other.events == 1, "%d and %d events", twice.events, other.events);
    check(twice.last_type == ZOO_DELETED_EVENT && twice.last_state == ZOO_CONNECTED_STATE, "type %d", twice.last_type);
    check(!strcmp(twice.last_path, "/once"), "of %s", twice.last_path);
    check(!twice.states, "%d states", twice.states);
    zookeeper_close(zh);
}

static void watcher_that_is_set_again_is_told_again(void) {
    zhandle_t *zh = open_handle();
    struct heard heard = {0};
    struct Stat stat;
    create(zh, "/again", "");
    for (int i = 1; i <= 20; i++) {
        check_rc(zoo_wexists(zh, "/again", hear, &heard, &stat), ZOK, "wexists");
        check_rc(zoo_set(zh, "/again", "x", 1, -1), ZOK, "set");
        check(reaches(&heard.events, i), "%d of %d events", heard.events, i);
    }
    zookeeper_close(zh);
}

static void flag_sets_the_session_watcher(void) {
    struct heard heard = {0};
    struct Stat stat;
    zhandle_t *zh = zookeeper_init(host, hear, 10000, NULL, &heard, 0);
    check(zh && reaches(&heard.states, 1), "not connected");
    check(heard.last_state == ZOO_CONNECTED_STATE && !*heard.last_path, "state %d of %s", heard.last_state, heard.last_path);
    check_rc(zoo_exists(zh, "/flag", 1, &stat), ZNONODE, "exists");
    create(zh, "/flag", "");
    check(reaches(&heard.events, 1), "no event");
    check(heard.last_type == ZOO_CREATED_EVENT && !strcmp(heard.last_path, "/flag"), "type %d", heard.last_type);
    zookeeper_close(zh);
}

/* The argument is the file that makes the harness restart the server. */
static void restart(void) {
    char done[300];
    snprintf(done, sizeof done, "%s.done", argument);
    fclose(fopen(argument, "w"));
    for (int i = 0; i < 6000 && access(done, F_OK); i++) usleep(10000);
    check(!access(done, F_OK), "no restart");
    unlink(done);
}

static void every_watcher_is_told_of_the_session_once(void) {
    zhandle_t *zh = open_handle();
    struct heard set = {0}, failed = {0}, late = {0};
    struct Stat stat;
    struct String_vector names;
    check_rc(zoo_wexists(zh, "/", hear, &set, &stat), ZOK, "wexists");
    check_rc(zoo_wexists(zh, "/zookeeper", hear, &set, &stat), ZOK, "wexists");
    check_rc(zoo_wget_children(zh, "/none", hear, &failed, &names), ZNONODE, "wget_children");
    check(!set.states, "told of a state before it was set");
    restart();
    check(reaches(&connections, 2), "not connected again");
    check(reaches(&set.states, 2), "%d states", set.states);
    check(set.last_state == ZOO_CONNECTED_STATE, "state %d", set.last_state);
    usleep(100000);
    check(set.states == 2 * (connections - 1) && !failed.states, "%d and %d states", set.states, failed.states);
    check_rc(zoo_wexists(zh, "/zookeeper", hear, &late, &stat), ZOK, "wexists");
    usleep(100000);
    check(!late.states && !set.events, "%d states, %d events", late.states, set.events);
    /* The states have not used it up. */
    check_rc(zoo_set(zh, "/", "x", 1, -1), ZOK, "set");
    check(reaches(&set.events, 1), "no event");
    zookeeper_close(zh);
}

/* 1.3 MB of paths: more than a server reads in one request. */
static void thousands_of_watches_survive_a_restart(void) {
    zhandle_t *zh = open_handle();
    struct heard heard = {0};
    char path[600];
    struct Stat stat;
    for (int i = 0; i < 2600; i++) {
        memset(path, 'w', 500);
        sprintf(path, "/%04d", i);
        path[5] = 'w';
        path[500] = 0;
        check_rc(zoo_awexists(zh, path, hear, &heard, on_stat, NULL), ZOK, "awexists");
    }
    check(reaches(&completions, 2600), "%d of 2600", completions);
    restart();
    check(reaches(&connections, 2), "not connected again");
    usleep(2000000);
    check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    create(zh, path, "");
    check(reaches(&heard.events, 1), "no event");
    zookeeper_close(zh);
}

static volatile int lost_first, watcher_first;
static void see_loss(int rc, const struct Stat *stat, const void *data) {
    (void)stat, (void)data;
    if (rc == ZCONNECTIONLOSS) {
        if (state == ZOO_CONNECTED_STATE) lost_first++;
        else watcher_first++;
    }
    completions++;
}

/* A completion that fails with the connection can rely on what the session watcher has noted. */
static void session_watcher_is_told_before_the_calls_that_were_lost(void) {
    zhandle_t *zh = open_handle();
    int sent = 0, stop = 0;
    fclose(fopen(argument, "w"));
    for (int i = 0; i < 200000 && !stop; i++) {
        sent += zoo_aexists(zh, "/", 0, see_loss, NULL) == ZOK;
        stop = lost_first + watcher_first > 0;
        if (sent - completions > 500) usleep(1000);
    }
    check(reaches(&completions, sent), "%d of %d", completions, sent);
    check(watcher_first && !lost_first, "%d before, %d after", lost_first, watcher_first);
    zookeeper_close(zh);
}

static watcher_fn previous;
static void call_previous(zhandle_t *zh, int type, int now, const char *path, void *context) {
    previous(zh, type, now, path, context);
    hear(zh, type, now, path, context);
}

static void previous_watcher_can_be_called_even_if_there_was_none(void) {
    zhandle_t *zh = zookeeper_init(host, NULL, 10000, NULL, NULL, 0);
    struct heard heard = {0};
    struct Stat stat;
    create(zh, "/previous", "");
    previous = zoo_set_watcher(zh, call_previous);
    zoo_set_context(zh, &heard);
    check_rc(zoo_exists(zh, "/previous", 1, &stat), ZOK, "exists");
    check_rc(zoo_set(zh, "/previous", "x", 1, -1), ZOK, "set");
    check(reaches(&heard.events, 1), "no event");
    zookeeper_close(zh);
}

static void watcher_can_be_taken_back(void) {
    zhandle_t *zh = open_handle();
    struct heard gone = {0}, stays = {0};
    struct Stat stat;
    create(zh, "/back", "");
    check_rc(zoo_remove_watches(zh, "/back", ZWATCHTYPE_DATA, hear, &gone, 0), ZNOWATCHER, "before it is set");
    check_rc(zoo_wexists(zh, "/back", hear, &gone, &stat), ZOK, "wexists");
    check_rc(zoo_wexists(zh, "/back", hear, &stays, &stat), ZOK, "wexists");
    check_rc(zoo_remove_watches(zh, "/back", ZWATCHTYPE_CHILD, hear, &gone, 0), ZNOWATCHER, "of another kind");
    check_rc(zoo_remove_watches(zh, "/back", ZWATCHTYPE_ANY, hear, &gone, 0), ZOK, "remove_watches");
    check_rc(zoo_set(zh, "/back", "x", 1, -1), ZOK, "set");
    check(reaches(&stays.events, 1) && !gone.events, "%d and %d events", stays.events, gone.events);

    check_rc(zoo_wexists(zh, "/back", hear, &gone, &stat), ZOK, "wexists");
    check_rc(zoo_aremove_watches(zh, "/back", ZWATCHTYPE_DATA, hear, &gone, 0, (void_completion_t *)on_void, NULL), ZOK, "aremove_watches");
    check(reaches(&completions, 1) && last_rc == ZOK, "rc %d", last_rc);
    check_rc(zoo_remove_watches(zh, "/back", ZWATCHTYPE_ANY, hear, &gone, 0), ZNOWATCHER, "again");
    check_rc(zoo_remove_all_watches(zh, "/back", ZWATCHTYPE_ANY, 0), ZOK, "the watch on the server");
    check_rc(zoo_remove_all_watches(zh, "/back", ZWATCHTYPE_ANY, 0), ZNOWATCHER, "none is left");
    check_rc(zoo_set(zh, "/back", "x", 1, -1), ZOK, "set");
    usleep(100000);
    check(!gone.events, "%d events", gone.events);
    zookeeper_close(zh);
}

static void watcher_is_taken_back_locally_with_a_completion(void) {
    zhandle_t *zh = open_handle();
    struct heard heard = {0};
    struct Stat stat;
    zoo_wexists(zh, "/local", hear, &heard, &stat);
    check_rc(zoo_aremove_watches(zh, "/local", ZWATCHTYPE_DATA, hear, &heard, 1, (void_completion_t *)on_void, (void *)0x51), ZOK, "aremove_watches");
    check(reaches(&completions, 1) && last_rc == ZOK, "rc %d", last_rc);
    create(zh, "/local", "");
    usleep(100000);
    check(!heard.events, "%d events", heard.events);
    zookeeper_close(zh);
}

/* Returns after the callbacks of all that has happened. */
static void settle(zhandle_t *zh) {
    int before = completions;
    check_rc(zoo_aexists(zh, "/", 0, on_stat, NULL), ZOK, "aexists");
    check(reaches(&completions, before + 1), "no completion");
}

/* Keeps later callbacks waiting. */
static volatile int may_go_on;
static void keep_waiting(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    check(reaches(&may_go_on, 1), "kept for ever");
}

static void ignore(int rc, const void *data) { (void)rc, (void)data; }

static void removal_spares_the_watcher_of_a_later_call(void) {
    zhandle_t *zh = open_handle();
    struct heard one = {0}, all = {0};
    create(zh, "/later-one", "");
    create(zh, "/later-all", "");
    check_rc(zoo_wexists(zh, "/later-one", hear, &one, NULL), ZOK, "wexists");
    check_rc(zoo_wexists(zh, "/later-all", hear, &one, NULL), ZOK, "wexists");
    check_rc(zoo_aexists(zh, "/", 0, keep_waiting, NULL), ZOK, "aexists");
    check_rc(zoo_aremove_watches(zh, "/later-one", ZWATCHTYPE_DATA, hear, &one, 0, (void_completion_t *)ignore, NULL), ZOK, "aremove");
    check_rc(zoo_aremove_all_watches(zh, "/later-all", ZWATCHTYPE_DATA, 0, (void_completion_t *)ignore, NULL), ZOK, "aremove_all");
    check_rc(zoo_wexists(zh, "/later-one", hear, &one, NULL), ZOK, "wexists");
    check_rc(zoo_wexists(zh, "/later-all", hear, &all, NULL), ZOK, "wexists");
    may_go_on = 1;
    check_rc(zoo_set(zh, "/later-one", "x", 1, -1), ZOK, "set");
    check_rc(zoo_set(zh, "/later-all", "x", 1, -1), ZOK, "set");
    settle(zh);
    check(one.events == 1 && all.events == 1, "%d and %d events", one.events, all.events);
    zookeeper_close(zh);
}

static void removed_watcher_is_not_told_of_an_event_that_was_due(void) {
    zhandle_t *zh = open_handle();
    struct heard heard = {0};
    check_rc(zoo_aexists(zh, "/", 0, keep_waiting, NULL), ZOK, "aexists");
    check_rc(zoo_wexists(zh, "/due", hear, &heard, NULL), ZNONODE, "wexists");
    create(zh, "/due", "");
    int rc = zoo_remove_watches(zh, "/due", ZWATCHTYPE_DATA, hear, &heard, 1);
    may_go_on = 1;
    settle(zh);
    check(rc == ZOK && !heard.events, "rc %d, %d events", rc, heard.events);
    zookeeper_close(zh);
}

static void ignore_stat(int rc, const struct Stat *stat, const void *data) { (void)rc, (void)stat, (void)data; }
static void note_code(int rc, const void *data) { *(volatile int *)data = rc; }

/* The later read keeps a watch on the server. It is for another watcher, or for the same one. */
static void removal_fails_if_the_watcher_has_fired_beside_other_reads(void) {
    zhandle_t *zh = open_handle();
    create(zh, "/fired", "");
    for (int is_same = 0; is_same < 2; is_same++) {
        struct heard heard = {0}, other = {0};
        int rc = 12345;
        may_go_on = 0;
        check_rc(zoo_wexists(zh, "/fired", hear, &heard, NULL), ZOK, "wexists");
        check_rc(zoo_aexists(zh, "/", 0, keep_waiting, NULL), ZOK, "aexists");
        check_rc(zoo_set(zh, "/fired", "x", 1, -1), ZOK, "set");
        check_rc(zoo_awexists(zh, "/fired", hear, is_same ? &heard : &other, ignore_stat, NULL), ZOK, "awexists");
        check_rc(zoo_aremove_watches(zh, "/fired", ZWATCHTYPE_DATA, hear, &heard, 0, (void_completion_t *)note_code, &rc), ZOK, "aremove");
        may_go_on = 1;
        settle(zh);
        check_rc(zoo_set(zh, "/fired", "x", 1, -1), ZOK, "set");
        settle(zh);
        check(rc == ZNOWATCHER && heard.events == 1, "same=%d: rc %d, %d events", is_same, rc, heard.events);
    }
    zookeeper_close(zh);
}

static void hear_slowly(zhandle_t *zh, int type, int now, const char *path, void *context) {
    hear(zh, type, now, path, context);
    check(reaches(&may_go_on, 2), "kept for ever");
}

static void removal_fails_while_the_watcher_runs_beside_other_reads(void) {
    zhandle_t *zh = open_handle();
    create(zh, "/running", "");
    for (int local = 0; local < 2; local++) {
        struct heard heard = {0};
        may_go_on = 0;
        check_rc(zoo_wexists(zh, "/running", hear_slowly, &heard, NULL), ZOK, "wexists");
        check_rc(zoo_aexists(zh, "/", 0, keep_waiting, NULL), ZOK, "aexists");
        check_rc(zoo_set(zh, "/running", "x", 1, -1), ZOK, "set");
        check_rc(zoo_awexists(zh, "/running", hear_slowly, &heard, ignore_stat, NULL), ZOK, "awexists");
        may_go_on = 1;
        check(reaches(&heard.events, 1), "no event");
        int rc = zoo_remove_watches(zh, "/running", ZWATCHTYPE_DATA, hear_slowly, &heard, local);
        may_go_on = 2;
        check_rc(zoo_set(zh, "/running", "x", 1, -1), ZOK, "set");
        settle(zh);
        check(rc == ZNOWATCHER && heard.events == 1, "local=%d: rc %d, %d events", local, rc, heard.events);
    }
    zookeeper_close(zh);
}

static void keep_waiting_longer(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    may_go_on = 2;
    check(reaches(&may_go_on, 3), "kept for ever");
}
static void ignore_data(int rc, const char *value, int len, const struct Stat *stat, const void *data) {
    (void)rc, (void)value, (void)len, (void)stat, (void)data;
}

static void removal_fails_after_the_event_beside_a_read_that_sets_nothing(void) {
    zhandle_t *zh = open_handle();
    struct heard heard = {0};
    create(zh, "/deleted", "");
    check_rc(zoo_wexists(zh, "/deleted", hear, &heard, NULL), ZOK, "wexists");
    check_rc(zoo_aexists(zh, "/", 0, keep_waiting, NULL), ZOK, "aexists");
    check_rc(zoo_delete(zh, "/deleted", -1), ZOK, "delete");
    check_rc(zoo_aexists(zh, "/", 0, keep_waiting_longer, NULL), ZOK, "aexists");
    check_rc(zoo_awget(zh, "/deleted", hear, &heard, ignore_data, NULL), ZOK, "awget");
    may_go_on = 1;
    check(reaches(&may_go_on, 2), "no completion");
    int rc = zoo_remove_watches(zh, "/deleted", ZWATCHTYPE_DATA, hear, &heard, 1);
    may_go_on = 3;
    settle(zh);
    check(rc == ZNOWATCHER && heard.events == 1, "rc %d, %d events", rc, heard.events);
    zookeeper_close(zh);
}

static volatile int in_order, out_of_order;
static void count_turn(int rc, const void *turn) {
    if (rc == ZOK && (long)turn == in_order + out_of_order) in_order++;
    else out_of_order++;
}
static void count_turn_of_set(int rc, const struct Stat *stat, const void *turn) { (void)stat, count_turn(rc, turn); }

static void completions_without_a_request_keep_their_place(void) {
    zhandle_t *zh = open_handle();
    struct Stat stat;
    zoo_op_t no_ops[1];
    zoo_op_result_t no_results[1];
    long turn = 0;
    create(zh, "/turns", "");
    for (int round = 0; round < 50; round++) {
        check_rc(zoo_aset(zh, "/turns", "x", 1, -1, count_turn_of_set, (void *)turn++), ZOK, "aset");
        check_rc(zoo_amulti(zh, 0, no_ops, no_results, count_turn, (void *)turn++), ZOK, "amulti");
        check_rc(zoo_aset(zh, "/turns", "x", 1, -1, count_turn_of_set, (void *)turn++), ZOK, "aset");
        check_rc(zoo_aremove_all_watches(zh, "/turns", ZWATCHTYPE_DATA, 1, (void_completion_t *)count_turn, (void *)turn++), ZOK, "aremove");
    }
    check_rc(zoo_multi(zh, 0, no_ops, no_results), ZOK, "multi");
    zhandle_t *reader = open_handle();
    check_rc(zoo_exists(reader, "/turns", 0, &stat), ZOK, "exists");
    settle(zh);
    check(stat.version == 100 && in_order == turn, "version %d, %d out of order", stat.version, out_of_order);
    zookeeper_close(reader);
    zookeeper_close(zh);
}

static void close_does_not_report_the_deletion_of_its_nodes(void) {
    zhandle_t *zh = open_handle();
    struct heard heard = {0};
    check_rc(zoo_create(zh, "/own", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0), ZOK, "create");
    check_rc(zoo_wexists(zh, "/own", hear, &heard, NULL), ZOK, "wexists");
    zookeeper_close(zh);
    check(!heard.events && !heard.states, "%d events, %d states", heard.events, heard.states);
}

static volatile int states_before_the_end;
static void note_end(zhandle_t *zh, int type, int now, const char *path, void *heard) {
    if (now == ZOO_AUTH_FAILED_STATE) states_before_the_end = ((struct heard *)heard)->states, completions++;
    on_session(zh, type, now, path, NULL);
}

static void session_watcher_is_told_last(void) {
    struct heard heard = {0};
    zhandle_t *zh = zookeeper_init(host, note_end, 10000, NULL, &heard, 0);
    check(zh && reaches(&connections, 1), "not connected");
    check_rc(zoo_wexists(zh, "/last", hear, &heard, NULL), ZNONODE, "wexists");
    check_rc(zoo_add_auth(zh, "unknown", "x", 1, NULL, NULL), ZOK, "add_auth");
    check(reaches(&completions, 1), "the session has not ended");
    check(states_before_the_end == 1, "the node's watcher was told %d times before", states_before_the_end);
    zookeeper_close(zh);
}

static const struct named cases[] = {
    CASE(watcher_is_told_once_however_often_it_was_set),
    CASE(watcher_that_is_set_again_is_told_again),
    CASE(flag_sets_the_session_watcher),
    CASE(every_watcher_is_told_of_the_session_once),
    CASE(thousands_of_watches_survive_a_restart),
    CASE(session_watcher_is_told_before_the_calls_that_were_lost),
    CASE(previous_watcher_can_be_called_even_if_there_was_none),
    CASE(watcher_can_be_taken_back),
    CASE(watcher_is_taken_back_locally_with_a_completion),
    CASE(removal_spares_the_watcher_of_a_later_call),
    CASE(removed_watcher_is_not_told_of_an_event_that_was_due),
    CASE(removal_fails_if_the_watcher_has_fired_beside_other_reads),
    CASE(removal_fails_while_the_watcher_runs_beside_other_reads),
    CASE(removal_fails_after_the_event_beside_a_read_that_sets_nothing),
    CASE(completions_without_a_request_keep_their_place),
    CASE(close_does_not_report_the_deletion_of_its_nodes),
    CASE(session_watcher_is_told_last),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
