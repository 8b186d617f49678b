/* Calls that would harm the servers, or publish a password. */
#include "case.h"

/* The argument is the number of nodes that fit. Each takes 10,004 bytes of the record. */
static void creates_ephemerals(void) {
    static char path[10001];
    int count = 0, rc = ZOK;
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zhandle_t *zh = open_handle();
    for (; count < 500; count++) {
        snprintf(path, sizeof path, "/%09999d", count);
        rc = zoo_create(zh, path, "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0);
        if (rc != ZOK) break;
    }
    check_rc(rc, ZBADARGUMENTS, "create");
    check(count == atoi(argument), "%d nodes", count);
    check_rc(zoo_set(zh, "/", "", 0, -1), ZOK, "set");
    check_rc(zookeeper_close(zh), ZOK, "close");
}

static void long_record_is_refused(void) {
    enum { COUNT = 2500 };
    static zoo_op_t ops[COUNT];
    static zoo_op_result_t results[COUNT];
    static char login[1010];
    snprintf(login, sizeof login, "%01000d:secret", 0);
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zhandle_t *zh = open_handle();
    check_rc(zoo_add_auth(zh, "digest", login, strlen(login), NULL, NULL), ZOK, "add_auth");
    for (int i = 0; i < COUNT; i++)
        zoo_create_op_init(&ops[i], "/item-", "", 0, &ZOO_CREATOR_ALL_ACL, ZOO_SEQUENCE, NULL, 0);
    check_rc(zoo_multi(zh, COUNT, ops, results), ZBADARGUMENTS, "a long transaction");
    check_rc(zoo_multi(zh, 10, ops, results), ZOK, "a short transaction");
    check_rc(zookeeper_close(zh), ZOK, "close");
}

static void credential_without_a_colon_reaches_no_acl(void) {
    zhandle_t *zh = open_handle();
    check_rc(zoo_add_auth(zh, "digest", "token", 5, NULL, NULL), ZOK, "add_auth");
    check_rc(zoo_create(zh, "/a", "", 0, &ZOO_CREATOR_ALL_ACL, 0, NULL, 0), ZBADARGUMENTS, "private");
    check_rc(zoo_create(zh, "/a", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), ZOK, "open");
    check_rc(zoo_set_acl(zh, "/a", -1, &ZOO_CREATOR_ALL_ACL), ZBADARGUMENTS, "set_acl");
    check_rc(zookeeper_close(zh), ZOK, "close");
}

static void gets_no_handle(void) {
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    check(!zookeeper_init(host, on_session, 10000, NULL, NULL, 0), "a handle");
    check(errno == EINVAL, "errno %d", errno);
}

static const struct named cases[] = {
    CASE(creates_ephemerals),
    CASE(long_record_is_refused),
    CASE(credential_without_a_colon_reaches_no_acl),
    CASE(gets_no_handle),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
