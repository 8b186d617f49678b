/*
 * Draws single calls, and writes what they return and what their completions get.
 *
 * A comment that starts with "Differs" marks what is left out because of a row under "What differs"
 * in src/capi/README.md.
 */

/* The handle under test, and another session, which is connected to the server itself. */
static zhandle_t *zh, *other;
/* The node of the seed. `prefix` is the same, or empty if that node is the chroot. */
static char root[40];
static const char *prefix;

/* Whether a call may wait for its reply. Not while the proxy loses or keeps messages. */
static int may_wait;
/* Whether the callbacks of all that has happened have been called. */
static int is_settled;
/* Whether the session has ended. */
static int is_over;

/* Defined by the rounds. */
static void after_completion(void);
static void watcher(zhandle_t *, int, int, const char *, void *);

/* An asynchronous call, with the places that a transaction fills. */
struct call {
    int number, count;
    zoo_op_result_t results[3];
    char paths[3][80];
    struct Stat stats[3];
};
static struct call calls[1000];
static int call_count;

static struct call *new_call(const char *name) {
    check(call_count < COUNT(calls), "too many calls");
    struct call *call = &calls[call_count];
    *call = (struct call){.number = call_count++};
    say("#%d %s", call->number, name);
    return call;
}

/* Returns after the replies to all earlier calls, and the events before them, have arrived. */
static void flush(void) { zoo_exists(zh, "/", 0, NULL); }

/* Results. Times, transaction ids and the name of the root are not the same in two runs. */

static void put_path(const char *path) {
    if (!path) return put(" NULL");
    put(" '%s'", strncmp(path, prefix, strlen(prefix)) ? path : path + strlen(prefix));
}

static void put_stat(const struct Stat *stat) {
    if (!stat) return put(" NULL");
    put(" versions=%d,%d,%d length=%d children=%d", stat->version, stat->cversion, stat->aversion, stat->dataLength, stat->numChildren);
    put(" changed=%d,%d own=%d", stat->mzxid > stat->czxid, stat->pzxid > stat->czxid, stat->ephemeralOwner != 0);
}

static void put_data(const char *data, int len) { put(" %d:%.*s", len, len > 0 ? len : 0, len > 0 ? data : ""); }

static void put_names(const struct String_vector *names) {
    if (!names) return put(" NULL");
    for (int i = 0; i < names->count; i++) put(" %s,", names->data[i]);
}

static void put_acl(const struct ACL_vector *acl) {
    if (!acl) return put(" NULL");
    for (int i = 0; i < acl->count; i++) put(" %d:%s:%.8s", acl->data[i].perms, acl->data[i].id.scheme, acl->data[i].id.id);
}

static void put_results(const struct call *call) {
    for (const zoo_op_result_t *result = call->results; result < call->results + call->count; result++) {
        put(" [%d %d", result->err, result->valuelen);
        put_path(result->value);
        put_stat(result->stat);
        put("]");
    }
}

/* Returns whether the call has succeeded. */
static int returned(int rc) {
    put(" = %d", rc);
    return rc == ZOK;
}

static void submitted(int rc) {
    put(" (async) = %d", rc);
    is_settled = 0;
}

#define COMPLETION(rc, data, results) \
    (say("#%d completes with %d", ((const struct call *)(data))->number, rc), results, after_completion())

static void void_done(int rc, const void *call) { COMPLETION(rc, call, put_results(call)); }
static void stat_done(int rc, const struct Stat *stat, const void *call) { COMPLETION(rc, call, put_stat(stat)); }
static void path_done(int rc, const char *path, const void *call) { COMPLETION(rc, call, put_path(path)); }
static void names_done(int rc, const struct String_vector *names, const void *call) { COMPLETION(rc, call, put_names(names)); }
static void data_done(int rc, const char *data, int len, const struct Stat *stat, const void *call) {
    COMPLETION(rc, call, (put_data(data, len), put_stat(stat)));
}
static void path_stat_done(int rc, const char *path, const struct Stat *stat, const void *call) {
    COMPLETION(rc, call, (put_path(path), put_stat(stat)));
}
static void names_stat_done(int rc, const struct String_vector *names, const struct Stat *stat, const void *call) {
    COMPLETION(rc, call, (put_names(names), put_stat(stat)));
}
static void acl_done(int rc, struct ACL_vector *acl, struct Stat *stat, const void *call) {
    COMPLETION(rc, call, (put_acl(acl), put_stat(stat)));
}

/* Arguments. Most calls repeat the node or the watcher of earlier ones, so that they meet. */

static const char *const nodes[] = {"/a", "/a", "/b", "/a/x", "/a/y", "/b/x"};
static char *const contexts[] = {"p", "q", "r", "session"};
static const char *last_node;
static char *last_context;
static int new_node_one_in;

enum { NODE = 0, OR_ROOT = 1, OR_BAD = 2 };

struct path {
    char text[80];
};

static struct path draw_path(const char *below, int what) {
    static const char *const bad[] = {"/a/", "/a//x", "/a/../b", "/a/.", "/a/\x01"};
    struct path path;
    if (one_in(new_node_one_in)) last_node = PICK(nodes);
    const char *name = last_node;
    if (what & OR_ROOT && one_in(8)) name = *below ? "" : "/";
    if (what & OR_BAD && one_in(30)) name = PICK(bad);
    snprintf(path.text, sizeof path.text, "%s%s", below, name);
    put(" '%s'", name);
    return path;
}

static char *draw_context(void) {
    if (one_in(2)) last_context = PICK(contexts);
    put(" for %s", last_context);
    return last_context;
}

struct value {
    const char *data;
    int len;
};

static struct value draw_value(void) {
    static const struct value values[] = {{NULL, -1}, {"", 0}, {"x", 1}, {"some more", 9}};
    struct value value = PICK(values);
    put_data(value.data, value.len);
    return value;
}

static int draw_version(void) {
    int version = one_in(4) ? roll(3) : -1;
    put(" version=%d", version);
    return version;
}

static struct ACL_vector *draw_acl(void) {
    static struct ACL no_id = {31, {"auth", NULL}};
    static struct ACL_vector creator = {1, &no_id}, empty;
    struct ACL_vector *all[] = {&ZOO_OPEN_ACL_UNSAFE, &ZOO_CREATOR_ALL_ACL, &creator, &ZOO_READ_ACL_UNSAFE, &empty, NULL};
    int index = one_in(5) ? roll(COUNT(all)) : 0;
    put(" acl=%d", index);
    return all[index];
}

static int draw_waiting(void) { return may_wait && one_in(2); }

/* The calls. */

/* Chooses between the form of a read with a flag and that with a watcher. */
#define READ(plain, watched, ...) \
    (context ? watched(zh, path.text, watcher, context, __VA_ARGS__) : plain(zh, path.text, flag, __VA_ARGS__))

static void read_node(void) {
    static const char *const names[] = {"exists", "get", "get_children", "get_children2"};
    int kind = roll(4), waits = draw_waiting(), flag = one_in(2), len = one_in(4) ? 4 : 20;
    struct call *call = new_call(names[kind]);
    struct path path = draw_path(prefix, OR_ROOT | OR_BAD);
    char *context = one_in(3) ? NULL : draw_context(), data[20];
    struct String_vector children = {0};
    struct Stat stat;
    if (!context) put(" watch=%d", flag);
    if (!waits) {
        if (kind == 0) submitted(READ(zoo_aexists, zoo_awexists, stat_done, call));
        if (kind == 1) submitted(READ(zoo_aget, zoo_awget, data_done, call));
        if (kind == 2) submitted(READ(zoo_aget_children, zoo_awget_children, names_done, call));
        if (kind == 3) submitted(READ(zoo_aget_children2, zoo_awget_children2, names_stat_done, call));
        return;
    }
    if (kind == 0 && returned(READ(zoo_exists, zoo_wexists, &stat))) put_stat(&stat);
    if (kind == 1 && returned(READ(zoo_get, zoo_wget, data, &len, &stat))) put_data(data, len), put_stat(&stat);
    if (kind == 2 && returned(READ(zoo_get_children, zoo_wget_children, &children))) put_names(&children);
    if (kind == 3 && returned(READ(zoo_get_children2, zoo_wget_children2, &children, &stat))) put_names(&children), put_stat(&stat);
    deallocate_String_vector(&children);
}

static void create_node(void) {
    int mode = one_in(3) ? roll(7) : roll(2), with_stat = one_in(2);
    int64_t ttl = mode >= ZOO_PERSISTENT_WITH_TTL ? 3600000 : -1;
    struct call *call = new_call(with_stat ? "create2" : "create");
    struct path path = draw_path(prefix, OR_BAD);
    struct value value = draw_value();
    struct ACL_vector *acl = draw_acl();
    int room = one_in(5) ? (int)strlen(prefix) + 2 : 80;
    char created[80];
    struct Stat stat;
    put(" mode=%d", mode);
#define CREATE(function, ...) function(zh, path.text, value.data, value.len, acl, mode, ttl, __VA_ARGS__)
    if (!draw_waiting()) submitted(with_stat ? CREATE(zoo_acreate2_ttl, path_stat_done, call) : CREATE(zoo_acreate_ttl, path_done, call));
    else if (with_stat && returned(CREATE(zoo_create2_ttl, created, room, &stat))) put_path(created), put_stat(&stat);
    else if (!with_stat && returned(CREATE(zoo_create_ttl, created, room))) put_path(created);
}

static void set_node(void) {
    struct call *call = new_call("set");
    struct path path = draw_path(prefix, OR_ROOT | OR_BAD);
    struct value value = draw_value();
    int version = draw_version();
    struct Stat stat;
    if (!draw_waiting()) submitted(zoo_aset(zh, path.text, value.data, value.len, version, stat_done, call));
    else if (returned(zoo_set2(zh, path.text, value.data, value.len, version, &stat))) put_stat(&stat);
}

static void delete_node(void) {
    struct call *call = new_call("delete");
    /* Differs: the root of a chroot. */
    struct path path = draw_path(prefix, OR_BAD);
    int version = draw_version();
    if (draw_waiting()) returned(zoo_delete(zh, path.text, version));
    else submitted(zoo_adelete(zh, path.text, version, void_done, call));
}

static void set_acl(void) {
    struct call *call = new_call("set_acl");
    struct path path = draw_path(prefix, OR_BAD);
    int version = draw_version();
    struct ACL_vector *acl = draw_acl();
    /* Differs: no ACL at all. */
    if (!acl) acl = &ZOO_OPEN_ACL_UNSAFE;
    if (draw_waiting()) returned(zoo_set_acl(zh, path.text, version, acl));
    else submitted(zoo_aset_acl(zh, path.text, version, acl, void_done, call));
}

static void get_acl(void) {
    struct call *call = new_call("get_acl");
    struct path path = draw_path(prefix, OR_ROOT | OR_BAD);
    struct ACL_vector acl = {0};
    struct Stat stat;
    if (!draw_waiting()) submitted(zoo_aget_acl(zh, path.text, acl_done, call));
    else if (returned(zoo_get_acl(zh, path.text, &acl, &stat))) put_acl(&acl), put_stat(&stat);
    deallocate_ACL_vector(&acl);
}

static void sync_node(void) {
    struct call *call = new_call("sync");
    submitted(zoo_async(zh, draw_path(prefix, OR_ROOT | OR_BAD).text, path_done, call));
}

static void transaction(void) {
    static const char *const names[] = {"create", "set", "delete", "check"};
    /* Differs: a transaction with a bad path or a container, or after the end of the session. */
    if (is_over) return;
    struct call *call = new_call("multi");
    struct path paths[3];
    zoo_op_t ops[3];
    call->count = roll(4);
    for (int i = 0; i < call->count; i++) {
        int kind = roll(4), is_wanted = !one_in(4);
        put(" %s", names[kind]);
        paths[i] = draw_path(prefix, NODE);
        const char *path = paths[i].text;
        struct value value = kind < 2 ? draw_value() : (struct value){0};
        struct ACL_vector *acl = kind == 0 ? draw_acl() : NULL;
        if (kind == 0) zoo_create_op_init(&ops[i], path, value.data, value.len, acl, roll(4), is_wanted ? call->paths[i] : NULL, 80);
        if (kind == 1) zoo_set_op_init(&ops[i], path, value.data, value.len, draw_version(), is_wanted ? &call->stats[i] : NULL);
        if (kind == 2) zoo_delete_op_init(&ops[i], path, draw_version());
        if (kind == 3) zoo_check_op_init(&ops[i], path, draw_version());
    }
    if (draw_waiting()) returned(zoo_multi(zh, call->count, ops, call->results)), put_results(call);
    else submitted(zoo_amulti(zh, call->count, ops, call->results, void_done, call));
}

static void remove_watches(void) {
    /* Differs: a removal while a callback of the watcher is due, unless the server alone decides
     * and the result is a callback too. Differs: zoo_aremove_watches with `local`. */
    int is_all = !is_settled || one_in(3), waits = is_settled && draw_waiting(), local = waits && one_in(3);
    ZooWatcherType type = one_in(2) ? ZWATCHTYPE_ANY : (ZooWatcherType)(1 + roll(2));
    struct call *call = new_call(is_all ? "remove_all_watches" : "remove_watches");
    struct path path = draw_path(prefix, OR_ROOT | OR_BAD);
    char *context = is_all ? NULL : draw_context();
    /* The header has one star too many. */
    void_completion_t *done = (void_completion_t *)void_done;
    put(" type=%d local=%d", type, local);
    if (is_all && waits) returned(zoo_remove_all_watches(zh, path.text, type, local));
    else if (is_all) submitted(zoo_aremove_all_watches(zh, path.text, type, 0, done, call));
    else if (waits) returned(zoo_remove_watches(zh, path.text, type, watcher, context, local));
    else submitted(zoo_aremove_watches(zh, path.text, type, watcher, context, 0, done, call));
}

/* Apache's library completes credentials on its IO thread, in no order with other callbacks. */
static int auths_due, auths_done, auth_codes[40];
static sem_t auth_is_done;

static void auth_done(int rc, const void *data) {
    (void)data;
    auth_codes[auths_done++] = rc;
    sem_post(&auth_is_done);
}

static void add_auth(const char *scheme) {
    const char *user = one_in(2) ? "ann:word" : "bob:word";
    new_call("add_auth");
    put(" %s %s", scheme, user);
    auths_due += returned(zoo_add_auth(zh, scheme, user, (int)strlen(user), auth_done, NULL));
}

static void await_auths(void) {
    for (int i = 0; i < auths_due; i++) await(&auth_is_done, "the completion of zoo_add_auth");
    for (int i = 0; i < auths_due; i++) say("add_auth completes with %d", auth_codes[i]);
    auths_due = auths_done = 0;
}

/* The other session writes. */
static void interfere(void) {
    static const char *const names[] = {"create", "set", "delete"};
    int kind = roll(3);
    say("other: %s", names[kind]);
    struct path path = draw_path(root, NODE);
    if (kind == 0) returned(zoo_create(other, path.text, "o", 1, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0));
    if (kind == 1) returned(zoo_set(other, path.text, "o", 1, -1));
    if (kind == 2) returned(zoo_delete(other, path.text, -1));
}

/* A watch is set again before its removal has completed. */
static void watch_anew(void) {
    remove_watches();
    read_node();
}

/* Draws a call. The server orders neither credentials nor other sessions with the requests in flight. */
static void step(void) {
    static void (*const writes[])(void) = {create_node, create_node, create_node, set_node, set_node,
                                           delete_node, delete_node, transaction, transaction, set_acl};
    int kind = roll(32);
    if (kind < 13) return read_node();
    if (kind < (is_settled ? 20 : 15)) return one_in(2) ? remove_watches() : watch_anew();
    if (kind == 20) return one_in(2) ? get_acl() : sync_node();
    is_settled = 0;
    if (kind < 28 || !may_wait) return PICK(writes)();
    flush();
    if (kind == 28) add_auth("digest");
    else interfere();
    flush();
}

static void steps(int at_most) {
    for (int left = 1 + roll(at_most); left > 0; left--) step();
}
