/* The locks of zookeeper_lock.h, which Apache's library does not have. */
#include "case.h"
#include <zookeeper/zookeeper_lock.h>

static void only_one_holds_and_its_fence_grows(void) {
    zhandle_t *one = open_handle(), *other = open_handle();
    struct String_vector names;
    int64_t first = 0, second = 0;
    check_rc(zkb_lock(one, "/locks/fence", "one", -1, &first), ZOK, "the first lock");
    check(first > 0 && zkb_is_held(one, first), "not held, fence %ld", (long)first);
    check_rc(zkb_lock(other, "/locks/fence", "other", 0, &second), ZOPERATIONTIMEOUT, "try");
    check_rc(zkb_lock(other, "/locks/fence", "other", 200, &second), ZOPERATIONTIMEOUT, "wait");
    check_rc(zkb_contenders(other, "/locks/fence", &names), ZOK, "contenders");
    check(names.count == 1 && !strcmp(names.data[0], "one"), "%d contenders", names.count);
    deallocate_String_vector(&names);
    check_rc(zkb_unlock(one, first), ZOK, "unlock");
    check(!zkb_is_held(one, first), "still held");
    check_rc(zkb_lock(other, "/locks/fence", "other", 0, &second), ZOK, "the second lock");
    check(second > first, "fence %ld after %ld", (long)second, (long)first);
    zookeeper_close(one);
    zookeeper_close(other);
}

static void closing_a_handle_releases_its_locks(void) {
    zhandle_t *one = open_handle(), *other = open_handle();
    int64_t fence;
    check_rc(zkb_lock(one, "/locks/close", "one", -1, &fence), ZOK, "the first lock");
    check_rc(zookeeper_close(one), ZOK, "close");
    check(!zkb_is_held(one, fence), "still held");
    check_rc(zkb_unlock(one, fence), ZINVALIDSTATE, "unlock");
    check_rc(zkb_lock(other, "/locks/close", "other", 0, &fence), ZOK, "the second lock");
    zookeeper_close(other);
}

static void lock_is_lost_with_its_session(void) {
    zhandle_t *one = open_handle();
    int64_t fence;
    check_rc(zkb_lock(one, "/locks/lost", "one", -1, &fence), ZOK, "lock");
    clientid_t id = *zoo_client_id(one);
    /* Takes the session over, and ends it, unless the first handle takes it back before that. */
    for (int i = 0; i < 20 && zkb_is_held(one, fence); i++) {
        zhandle_t *thief = zookeeper_init(host, NULL, 10000, &id, NULL, 0);
        struct Stat stat;
        while (zoo_exists(thief, "/", 0, &stat) == ZCONNECTIONLOSS) continue;
        zookeeper_close(thief);
        for (int j = 0; j < 100 && zkb_is_held(one, fence); j++) usleep(10000);
    }
    check(!zkb_is_held(one, fence), "still held");
    check(zkb_unlock(one, fence) != ZOK, "released");
    zookeeper_close(one);
}

static void lock_is_lost_with_its_node(void) {
    zhandle_t *one = open_handle(), *operator = open_handle();
    struct String_vector nodes;
    char path[128];
    int64_t fence;
    check_rc(zkb_lock(one, "/locks/broken", "one", -1, &fence), ZOK, "lock");
    check(zkb_is_held(one, fence), "not held");
    check_rc(zoo_get_children(one, "/locks/broken", 0, &nodes), ZOK, "list");
    check(nodes.count == 1, "%d nodes", nodes.count);
    snprintf(path, sizeof path, "/locks/broken/%s", nodes.data[0]);
    deallocate_String_vector(&nodes);
    check_rc(zoo_delete(operator, path, -1), ZOK, "delete");
    for (int i = 0; i < 3000 && zkb_is_held(one, fence); i++) usleep(10000);
    check(!zkb_is_held(one, fence), "still held");
    check(zoo_state(one) == ZOO_CONNECTED_STATE, "the state is %d", zoo_state(one));
    zookeeper_close(one);
    zookeeper_close(operator);
}

static void wrong_arguments_are_errors(void) {
    zhandle_t *zh = open_handle();
    int64_t fence;
    check_rc(zkb_lock(zh, "locks", "x", 0, &fence), ZBADARGUMENTS, "a relative path");
    check_rc(zkb_lock(zh, NULL, "x", 0, &fence), ZBADARGUMENTS, "no path");
    check_rc(zkb_lock(zh, "/locks/x", NULL, 0, &fence), ZBADARGUMENTS, "no name");
    check_rc(zkb_lock(zh, "/locks/x", "x", 0, NULL), ZBADARGUMENTS, "no fence");
    check_rc(zkb_lock(NULL, "/locks/x", "x", 0, &fence), ZBADARGUMENTS, "no handle");
    check_rc(zkb_unlock(zh, 7), ZBADARGUMENTS, "a lock that is not held");
    check(!zkb_is_held(zh, 7), "held");
    zookeeper_close(zh);
}

static const struct named cases[] = {
    CASE(only_one_holds_and_its_fence_grows),
    CASE(closing_a_handle_releases_its_locks),
    CASE(lock_is_lost_with_its_session),
    CASE(lock_is_lost_with_its_node),
    CASE(wrong_arguments_are_errors),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
