/* Arguments and results of calls: missing, wrong, too small. */
#include "case.h"

static void completion_may_be_missing(void) {
    zhandle_t *zh = open_handle();
    struct Stat stat;
    check_rc(zoo_adelete(zh, "/none", -1, NULL, NULL), ZOK, "adelete");
    check_rc(zoo_aexists(zh, "/", 0, NULL, NULL), ZOK, "aexists");
    usleep(200000);
    check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    zookeeper_close(zh);
}

static zhandle_t *shared;
static void call_again(int rc, const void *data) {
    struct Stat stat;
    (void)data;
    check_rc(rc, ZOK, "add_auth");
    on_void(zoo_exists(shared, "/", 0, &stat), NULL);
}

static void credentials_are_completed_outside_every_lock(void) {
    shared = open_handle();
    check_rc(zoo_add_auth(shared, "digest", "a:b", 3, call_again, NULL), ZOK, "add_auth");
    check(reaches(&completions, 1), "the call in the completion hangs");
    check_rc(last_rc, ZOK, "exists");
    zookeeper_close(shared);
}

/* The original deletes /inner-x for the path "-x" in /inner. */
static void nothing_reaches_outside_a_chroot(void) {
    char inner[300];
    struct Stat stat;
    zhandle_t *root = open_handle(), *zh;
    create(root, "/inner", "");
    create(root, "/inner-x", "");
    snprintf(inner, sizeof inner, "%s/inner", host);
    zh = open_at(inner, 10000);
    check(zoo_delete(zh, "-x", -1) != ZOK, "deleted");
    check_rc(zoo_exists(root, "/inner-x", 0, &stat), ZOK, "the node outside");
    check_rc(zoo_create(zh, "/y", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, inner, sizeof inner), ZOK, "create");
    check(!strcmp(inner, "/y"), "the path is %s", inner);
    check_rc(zoo_exists(root, "/inner/y", 0, &stat), ZOK, "the node inside");
    zookeeper_close(zh);
    zookeeper_close(root);
}

static void transaction_with_a_bad_path_is_refused(void) {
    char inner[300];
    zoo_op_t ops[3];
    zoo_op_result_t results[3];
    snprintf(inner, sizeof inner, "%s/zookeeper", host);
    zhandle_t *zh = open_at(inner, 10000);
    for (int i = 0; i < 50; i++) {
        zoo_check_op_init(&ops[0], "/quota", -1);
        zoo_delete_op_init(&ops[1], "/a//b", -1);
        zoo_check_op_init(&ops[2], "/quota", -1);
        check_rc(zoo_multi(zh, 3, ops, results), ZBADARGUMENTS, "multi");
    }
    zookeeper_close(zh);
}

static void transaction_that_is_not_sent_has_its_error_in_each_result(void) {
    zoo_op_t ops[3];
    zoo_op_result_t results[3];
    zhandle_t *zh = open_handle();
    const int codes[] = {ZBADARGUMENTS, ZUNIMPLEMENTED, ZINVALIDSTATE};
    for (int cause = 0; cause < 3; cause++) {
        int code = codes[cause];
        for (int i = 0; i < 3; i++) zoo_check_op_init(&ops[i], "/", -1);
        if (code == ZBADARGUMENTS) zoo_delete_op_init(&ops[1], "/a//b", -1);
        if (code == ZUNIMPLEMENTED) ops[1].type = 999;
        if (code == ZINVALIDSTATE) zookeeper_close(zh);
        for (int waits = 0; waits < 2; waits++) {
            memset(results, 0, sizeof results);
            check_rc(waits ? zoo_multi(zh, 3, ops, results) : zoo_amulti(zh, 3, ops, results, on_void, NULL), code, "the call");
            for (int i = 0; i < 3; i++) check_rc(results[i].err, code, "a result");
        }
    }
    check(completions == 0, "a completion was called");
}

static void transaction_fills_what_its_operations_name(void) {
    char first[50] = "", cut[6] = "";
    struct Stat stat = {0};
    zoo_op_t ops[4];
    zoo_op_result_t results[4];
    zhandle_t *zh = open_handle();
    zoo_create_op_init(&ops[0], "/multi", "a", 1, &ZOO_OPEN_ACL_UNSAFE, 0, first, sizeof first);
    zoo_create_op_init(&ops[1], "/multi/b", "b", 1, &ZOO_OPEN_ACL_UNSAFE, 0, cut, sizeof cut);
    zoo_set_op_init(&ops[2], "/multi", "new", 3, 0, &stat);
    zoo_check_op_init(&ops[3], "/multi", 1);
    check_rc(zoo_multi(zh, 4, ops, results), ZOK, "multi");
    check(!strcmp(first, "/multi") && !strcmp(cut, "/mult"), "the paths are %s and %s", first, cut);
    check(stat.version == 1 && stat.dataLength == 3, "version %d", stat.version);
    check(results[0].value == first && results[2].stat == &stat, "the results point elsewhere");
    for (int i = 0; i < 4; i++) check_rc(results[i].err, ZOK, "a result");

    /* None of them is applied if one is refused, and each says why. */
    zoo_delete_op_init(&ops[0], "/multi/b", -1);
    zoo_delete_op_init(&ops[1], "/multi/c", -1);
    zoo_delete_op_init(&ops[2], "/multi", -1);
    completions = 0;
    check_rc(zoo_amulti(zh, 3, ops, results, on_void, NULL), ZOK, "amulti");
    check(reaches(&completions, 1), "no completion");
    check_rc(last_rc, ZNONODE, "amulti");
    check_rc(results[0].err, ZOK, "the one before");
    check_rc(results[1].err, ZNONODE, "the one that was refused");
    check_rc(results[2].err, ZRUNTIMEINCONSISTENCY, "the one behind");
    check_rc(zoo_exists(zh, "/multi/b", 0, &stat), ZOK, "the node");
    zookeeper_close(zh);
}

static void empty_transaction_is_done(void) {
    zhandle_t *zh = open_handle();
    check_rc(zoo_multi(zh, 0, NULL, NULL), ZOK, "multi");
    check_rc(zoo_amulti(zh, 0, NULL, NULL, on_void, NULL), ZOK, "amulti");
    check(reaches(&completions, 1) && last_rc == ZOK, "no completion");
    zookeeper_close(zh);
}

static void results_may_be_unwanted(void) {
    zhandle_t *zh = open_handle();
    char data[10];
    int len = sizeof data;
    create(zh, "/unwanted", "data");
    check_rc(zoo_get(zh, "/unwanted", 0, data, &len, NULL), ZOK, "get without a Stat");
    check(len == 4, "%d bytes", len);
    check_rc(zoo_get(zh, "/unwanted", 0, data, NULL, NULL), ZBADARGUMENTS, "get without a length");
    check_rc(zoo_get(zh, "/unwanted", 0, NULL, &len, NULL), ZOK, "get into nothing");
    check_rc(zoo_exists(zh, "/unwanted", 0, NULL), ZOK, "exists");
    check_rc(zoo_get_children(zh, "/", 0, NULL), ZOK, "children into nothing");
    check_rc(zoo_get_children2(zh, "/", 0, NULL, NULL), ZOK, "children2 into nothing");
    check_rc(zoo_get_acl(zh, "/", NULL, NULL), ZOK, "acl into nothing");
    check(zoo_create(zh, "/no-acl", "x", 1, NULL, 0, NULL, 0) != ZOK, "created without an ACL");
    zookeeper_close(zh);
}

static void missing_arguments_are_errors(void) {
    zhandle_t *zh = open_handle();
    struct Stat stat;
    check_rc(zoo_exists(NULL, "/", 0, &stat), ZBADARGUMENTS, "exists without a handle");
    check_rc(zoo_exists(zh, NULL, 0, &stat), ZBADARGUMENTS, "exists without a path");
    check_rc(zoo_delete(zh, NULL, -1), ZBADARGUMENTS, "delete without a path");
    check_rc(zoo_add_auth(zh, NULL, "a:b", 3, NULL, NULL), ZBADARGUMENTS, "auth without a scheme");
    check_rc(zoo_set_servers(zh, NULL), ZBADARGUMENTS, "no servers");
    check_rc(zookeeper_close(NULL), ZBADARGUMENTS, "close without a handle");
    check(zoo_state(NULL) == 0, "a state without a handle");
    zookeeper_close(zh);
}

static void path_that_is_no_text_is_an_error(void) {
    zhandle_t *zh = open_handle();
    struct Stat stat;
    check(zoo_exists(zh, "/\xff\xfe", 0, &stat) != ZOK, "it exists");
    check_rc(zoo_exists(zh, "/", 0, &stat), ZOK, "exists");
    zookeeper_close(zh);
}

static void results_are_cut_to_their_buffers(void) {
    zhandle_t *zh = open_handle();
    char path[8], data[8] = "-------";
    int len = 3;
    check_rc(zoo_create(zh, "/cut-", "abcdef", 6, &ZOO_OPEN_ACL_UNSAFE, ZOO_SEQUENCE, path, sizeof path), ZOK, "create");
    check(!strcmp(path, "/cut-00"), "the path is %s", path);
    check_rc(zoo_create(zh, "/cut", "abcdef", 6, &ZOO_OPEN_ACL_UNSAFE, 0, path, 0), ZOK, "create");
    check_rc(zoo_get(zh, "/cut", 0, data, &len, NULL), ZOK, "get");
    check(len == 3 && !strcmp(data, "abc----"), "%d bytes: %s", len, data);
    zookeeper_close(zh);
}

static void null_data_has_the_length_minus_one(void) {
    zhandle_t *zh = open_handle();
    char data[8];
    int len = sizeof data;
    check_rc(zoo_create(zh, "/null", NULL, -1, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), ZOK, "create");
    check_rc(zoo_get(zh, "/null", 0, data, &len, NULL), ZOK, "get");
    check(len == -1, "%d bytes", len);
    check_rc(zoo_set(zh, "/null", "", 0, -1), ZOK, "set");
    len = sizeof data;
    check_rc(zoo_get(zh, "/null", 0, data, &len, NULL), ZOK, "get");
    check(len == 0, "%d bytes", len);
    zookeeper_close(zh);
}

static void lists_are_freed_once_though_freed_twice(void) {
    zhandle_t *zh = open_handle();
    struct String_vector names;
    struct ACL_vector acl;
    struct Stat stat;
    check_rc(zoo_get_children(zh, "/", 0, &names), ZOK, "children");
    check(names.count >= 1, "no children");
    deallocate_String_vector(&names);
    deallocate_String_vector(&names);
    check_rc(zoo_get_acl(zh, "/", &acl, &stat), ZOK, "acl");
    check(acl.count == 1 && !strcmp(acl.data[0].id.id, "anyone") && acl.data[0].perms == ZOO_PERM_ALL, "another ACL");
    check_rc(zoo_set_acl(zh, "/zookeeper/quota", -1, &acl), ZOK, "set_acl");
    deallocate_ACL_vector(&acl);
    deallocate_ACL_vector(&acl);
    zookeeper_close(zh);
}

static void constant_acl_survives_being_freed(void) {
    zhandle_t *zh = open_handle();
    struct ACL_vector open = ZOO_OPEN_ACL_UNSAFE;
    deallocate_ACL_vector(&open);
    create(zh, "/constant-acl", "");
    zookeeper_close(zh);
}

static int order[1000];
static void note_order(int rc, const struct Stat *stat, const void *number) {
    (void)rc, (void)stat;
    order[completions++] = (int)(long)number;
}

static void completions_come_in_the_order_of_their_calls(void) {
    zhandle_t *zh = open_handle();
    for (long i = 0; i < 1000; i++) zoo_aexists(zh, i % 3 ? "/" : "/none", 0, note_order, (void *)i);
    check(reaches(&completions, 1000), "%d completions", completions);
    for (int i = 0; i < 1000; i++) check(order[i] == i, "%d came at %d", order[i], i);
    zookeeper_close(zh);
}

static void on_missing_node(int rc, const char *value, int len, const struct Stat *stat, const void *data) {
    (void)value, (void)len;
    check_rc(rc, ZNONODE, "a read");
    on_stat(rc, stat, data);
}

static void on_any_node(int rc, const char *value, int len, const struct Stat *stat, const void *data) {
    on_missing_node(rc == ZOK ? ZNONODE : rc, value, len, stat, data);
}

static void open_reads(zhandle_t *zh, const char *prefix) {
    char path[32];
    for (int i = 0; i < 100; i++) {
        snprintf(path, sizeof path, "/%s-%d", prefix, i);
        check_rc(zoo_aget(zh, path, 0, on_any_node, NULL), ZOK, path);
    }
}

/* Reads the small nodes three times, and then the large ones twice. Adds a byte to the file that is its
 * argument once all reads of a round are open. */
static void many_open_reads_are_completed(void) {
    zhandle_t *zh = open_handle();
    for (int round = 1; round <= 5; round++) {
        open_reads(zh, round <= 3 ? "small" : "large");
        FILE *marker = fopen(argument, "a");
        check(marker && fputc('x', marker) != EOF && !fclose(marker), "%s: %s", argument, strerror(errno));
        check(reaches(&completions, 100 * round), "%d completions", completions);
    }
    zookeeper_close(zh);
}

static const struct named cases[] = {
    CASE(completion_may_be_missing),
    CASE(credentials_are_completed_outside_every_lock),
    CASE(nothing_reaches_outside_a_chroot),
    CASE(transaction_with_a_bad_path_is_refused),
    CASE(transaction_that_is_not_sent_has_its_error_in_each_result),
    CASE(transaction_fills_what_its_operations_name),
    CASE(empty_transaction_is_done),
    CASE(results_may_be_unwanted),
    CASE(missing_arguments_are_errors),
    CASE(path_that_is_no_text_is_an_error),
    CASE(results_are_cut_to_their_buffers),
    CASE(null_data_has_the_length_minus_one),
    CASE(lists_are_freed_once_though_freed_twice),
    CASE(constant_acl_survives_being_freed),
    CASE(completions_come_in_the_order_of_their_calls),
    CASE(many_open_reads_are_completed),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
