/* What each call returns, and what its completion gets, for usual and unusual arguments. Left out
 * are those that one of the libraries refuses itself and the other one sends: a mode that does not
 * exist, control characters in a path. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static int finished;

static void finish(void) {
    pthread_mutex_lock(&mutex);
    finished++;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
}

/* Waits for the completion of a call if there will be one, and prints what the call returned. The
 * completion may print before this is called, so this prints last. */
static void sent(const char *what, int rc) {
    pthread_mutex_lock(&mutex);
    while (!rc && !finished) pthread_cond_wait(&changed, &mutex);
    finished = 0;
    pthread_mutex_unlock(&mutex);
    printf(" %s returned %d\n", what, rc);
}

static void show(const struct Stat *s) {
    if (s) printf(" {version %d, %d children, %d bytes, cversion %d, aversion %d, owner %d}", s->version, s->numChildren, s->dataLength, s->cversion, s->aversion, s->ephemeralOwner != 0);
    else printf(" no stat");
}
static void on_void(int rc, const void *data) { printf(" -> %d %s", rc, (char *)data); finish(); }
static void on_stat(int rc, const struct Stat *stat, const void *data) { printf(" -> %d %s", rc, (char *)data); show(stat); finish(); }
static void on_data(int rc, const char *value, int len, const struct Stat *stat, const void *data) {
    printf(" -> %d %s %s %d '%.*s'", rc, (char *)data, value ? "data" : "null", len, len > 0 ? len : 0, value ? value : "");
    show(stat);
    finish();
}
static void on_string(int rc, const char *value, const void *data) { printf(" -> %d %s %s", rc, (char *)data, value ? value : "null"); finish(); }
static void on_string_stat(int rc, const char *value, const struct Stat *stat, const void *data) { printf(" -> %d %s %s", rc, (char *)data, value ? value : "null"); show(stat); finish(); }
static void names(const struct String_vector *v) {
    if (!v) { printf(" no names"); return; }
    printf(" %d names%s", v->count, v->data ? "" : " at null");
    if (v->count < 4) for (int i = 0; i < v->count; i++) printf(" %s", v->data[i]);
}
static void on_strings(int rc, const struct String_vector *v, const void *data) { printf(" -> %d %s", rc, (char *)data); names(v); finish(); }
static void on_strings_stat(int rc, const struct String_vector *v, const struct Stat *stat, const void *data) { printf(" -> %d %s", rc, (char *)data); names(v); show(stat); finish(); }
static void rights(const struct ACL_vector *acl) {
    if (!acl) { printf(" no acl"); return; }
    for (int i = 0; i < acl->count; i++) printf(" %d:%s:%s", acl->data[i].perms, acl->data[i].id.scheme, acl->data[i].id.id);
}
static void on_acl(int rc, struct ACL_vector *acl, struct Stat *stat, const void *data) { printf(" -> %d %s", rc, (char *)data); rights(acl); show(stat); finish(); }

static char events[4][100];
static int event_count;
static void hear(zhandle_t *zh, int type, int state, const char *path, void *context) {
    (void)zh;
    if (type == ZOO_SESSION_EVENT) return;
    pthread_mutex_lock(&mutex);
    if (event_count < 4) snprintf(events[event_count++], 100, "[%s: %d %d %s]", (char *)context, type, state, path);
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
}

static int compare(const void *one, const void *other) { return strcmp(one, other); }

/* Prints the events of a call, which may come before or after its result, and in any order. */
static void settle(int expected) {
    pthread_mutex_lock(&mutex);
    while (event_count < expected) pthread_cond_wait(&changed, &mutex);
    qsort(events, event_count, sizeof *events, compare);
    for (int i = 0; i < event_count; i++) puts(events[i]);
    event_count = 0;
    pthread_mutex_unlock(&mutex);
}

static zhandle_t *zh;
static struct ACL_vector *open_acl = &ZOO_OPEN_ACL_UNSAFE;

static void paths(void) {
    static const char *const all[] = {"", "x", "/", "//", "/p/", "/p//b", "/p/../b", "/p/./b", "/p/.", "/p/..", "/p/...", "/p/.b", "/p/\x01", "/p/\xc3\xbc", "/p/a b", "/p/zookeeper", "/zookeeper", "/zookeeper/x", "/p/%s%d", "relative/x"};
    char path[300], buffer[300];
    struct Stat stat;
    struct String_vector v = {0};
    printf("root: %d\n", zoo_create(zh, "/p", "", 0, open_acl, 0, NULL, 0));
    for (unsigned i = 0; i < sizeof all / sizeof *all; i++) {
        int len = sizeof buffer;
        const char *p = all[i];
        printf("== '%s'\n", p);
        memset(&stat, 0, sizeof stat);
        printf("exists %d", zoo_exists(zh, p, 0, &stat));
        printf(" create %d", zoo_create(zh, p, "v", 1, open_acl, 0, path, sizeof path));
        printf(" set %d", zoo_set(zh, p, "w", 1, -1));
        printf(" get %d", zoo_get(zh, p, 0, buffer, &len, &stat));
        printf(" children %d", zoo_get_children(zh, p, 0, &v));
        deallocate_String_vector(&v);
        printf(" delete %d\n", zoo_delete(zh, p, -1));
        *path = 0;
        int rc = zoo_create(zh, p, "v", 1, open_acl, ZOO_SEQUENCE, path, sizeof path);
        printf("sequence %d", rc);
        if (!rc) printf(" delete %d", zoo_delete(zh, path, -1));
        puts("");
        sent("aexists", zoo_aexists(zh, p, 0, on_stat, "a"));
        sent("aget", zoo_aget(zh, p, 0, on_data, "b"));
        if (strcmp(p, "/") && strcmp(p, "/zookeeper")) sent("aget_children2", zoo_aget_children2(zh, p, 0, on_strings_stat, "c"));
        sent("async", zoo_async(zh, p, on_string, "d"));
        sent("aget_acl", zoo_aget_acl(zh, p, on_acl, "e"));
        if (strcmp(p, "/")) sent("adelete", zoo_adelete(zh, p, -1, on_void, "f"));
    }
}

static void buffers(void) {
    char small[20], path[20];
    struct Stat stat;
    int len;
    printf("create %d\n", zoo_create(zh, "/buffer", "0123456789", 10, open_acl, 0, NULL, 0));
    for (int room = 0; room < 13; room += 3) {
        memset(small, '.', sizeof small);
        len = room;
        int rc = zoo_get(zh, "/buffer", 0, small, &len, &stat);
        printf("get in %d: %d, %d '%.13s'\n", room, rc, len, small);
    }
    len = 0;
    printf("get in null: %d", zoo_get(zh, "/buffer", 0, NULL, &len, NULL));
    printf(" %d\n", len);
    printf("get without a length: %d\n", zoo_get(zh, "/buffer", 0, small, NULL, &stat));
    for (int room = 0; room < 16; room += 5) {
        memset(path, '.', sizeof path);
        int rc = zoo_create(zh, "/buffer/n", "", 0, open_acl, 0, path, room);
        printf("create in %d: %d '%.12s'", room, rc, path);
        for (int i = 0; i < 16; i++) if (!path[i]) printf(" null at %d", i);
        printf(" delete %d\n", zoo_delete(zh, "/buffer/n", -1));
    }
    printf("null data: %d", zoo_set(zh, "/buffer", NULL, -1, -1));
    len = 5;
    printf(" %d", zoo_get(zh, "/buffer", 0, small, &len, &stat));
    printf(" %d\n", len);
    sent("aget null", zoo_aget(zh, "/buffer", 0, on_data, "x"));
    printf("empty data: %d", zoo_set(zh, "/buffer", "", 0, -1));
    len = 5;
    printf(" %d", zoo_get(zh, "/buffer", 0, small, &len, &stat));
    printf(" %d\n", len);
    sent("aget empty", zoo_aget(zh, "/buffer", 0, on_data, "x"));
    printf("null with length 0: %d\n", zoo_set(zh, "/buffer", NULL, 0, -1));
    sent("aget", zoo_aget(zh, "/buffer", 0, on_data, "x"));
    printf("set2 without a stat: %d\n", zoo_set2(zh, "/buffer", "x", 1, -1, NULL));
    for (int v = -3; v < 3; v++) printf("set version %d: %d\n", v, zoo_set(zh, "/buffer", "x", 1, v));
    for (int v = -3; v < 3; v++) printf("delete version %d: %d\n", v, zoo_delete(zh, "/buffer", v));
}

static void modes(void) {
    char path[100];
    struct Stat stat;
    printf("create %d\n", zoo_create(zh, "/mode", "", 0, open_acl, 0, NULL, 0));
    for (int mode = 0; mode < 5; mode++) {
        snprintf(path, sizeof path, "none");
        int rc = zoo_create(zh, "/mode/n", "", 0, open_acl, mode, path, sizeof path);
        printf("mode %d: %d %s", mode, rc, path);
        if (!rc) printf(" delete %d", zoo_delete(zh, path, -1));
        puts("");
        snprintf(path, sizeof path, "none");
        rc = zoo_create2(zh, "/mode/n", "", 0, open_acl, mode, path, sizeof path, &stat);
        printf("create2: %d %s", rc, path);
        if (!rc) { show(&stat); printf(" delete %d", zoo_delete(zh, path, -1)); }
        puts("");
        sent("acreate", zoo_acreate(zh, "/mode/n", "", 0, open_acl, mode, on_string, "x"));
        zoo_delete(zh, "/mode/n", -1);
        sent("acreate2", zoo_acreate2(zh, "/mode/n", "", 0, open_acl, mode, on_string_stat, "x"));
        zoo_delete(zh, "/mode/n", -1);
        for (int64_t ttl = -1; ttl < 2; ttl++) {
            rc = zoo_create_ttl(zh, "/mode/n", "", 0, open_acl, mode, ttl, path, sizeof path);
            printf("ttl %d: %d%s", (int)ttl, rc, ttl == 1 ? "\n" : ", ");
            zoo_delete(zh, "/mode/n", -1);
        }
    }
    sent("acreate again", zoo_acreate(zh, "/mode", "", 0, open_acl, 0, on_string, "x"));
    sent("acreate2 again", zoo_acreate2(zh, "/mode", "", 0, open_acl, 0, on_string_stat, "x"));
    printf("ephemeral %d\n", zoo_create(zh, "/mode/e", "", 0, open_acl, ZOO_EPHEMERAL, NULL, 0));
    printf("below it %d\n", zoo_create(zh, "/mode/e/x", "", 0, open_acl, 0, NULL, 0));
    printf("exists %d", zoo_exists(zh, "/mode/e", 0, &stat)); show(&stat);
    printf("\nparent %d\n", zoo_delete(zh, "/mode", -1));
}

static void acls(void) {
    struct ACL_vector none = {0, NULL}, found = {0};
    struct ACL one[2] = {{31, {"world", "anyone"}}, {1, {"ip", "127.0.0.1"}}};
    struct ACL_vector two = {2, one};
    struct Stat stat;
    printf("no acl: %d\n", zoo_create(zh, "/acl", "", 0, NULL, 0, NULL, 0));
    printf("empty acl: %d\n", zoo_create(zh, "/acl", "", 0, &none, 0, NULL, 0));
    sent("no acl", zoo_acreate(zh, "/acl", "", 0, NULL, 0, on_string, "x"));
    sent("empty acl", zoo_acreate(zh, "/acl", "", 0, &none, 0, on_string, "x"));
    printf("creator: %d\n", zoo_create(zh, "/acl", "", 0, &ZOO_CREATOR_ALL_ACL, 0, NULL, 0));
    printf("two: %d\n", zoo_create(zh, "/acl", "", 0, &two, 0, NULL, 0));
    printf("get_acl: %d", zoo_get_acl(zh, "/acl", &found, &stat));
    rights(&found); show(&stat);
    deallocate_ACL_vector(&found);
    printf("\nset_acl empty: %d\n", zoo_set_acl(zh, "/acl", -1, &none));
    sent("aset_acl empty", zoo_aset_acl(zh, "/acl", -1, &none, on_void, "x"));
    one[1].id.scheme = "nonsense";
    printf("set_acl nonsense: %d\n", zoo_set_acl(zh, "/acl", -1, &two));
    sent("aset_acl nonsense", zoo_aset_acl(zh, "/acl", -1, &two, on_void, "x"));
    one[1].id.scheme = "digest"; one[1].id.id = "u:x";
    printf("set_acl version: %d\n", zoo_set_acl(zh, "/acl", 7, &two));
    printf("set_acl: %d\n", zoo_set_acl(zh, "/acl", 0, &two));
    sent("aget_acl", zoo_aget_acl(zh, "/acl", on_acl, "x"));
    sent("add_auth null", zoo_add_auth(zh, "digest", NULL, 0, on_void, "x"));
}

static void auth(void) {
    sent("add_auth", zoo_add_auth(zh, "digest", "u:p", 3, on_void, "x"));
    sent("add_auth", zoo_add_auth(zh, "digest", "u:p", 3, on_void, "again"));
    printf("no scheme: %d\n", zoo_add_auth(zh, NULL, "u:p", 3, on_void, "x"));
    printf("creator: %d\n", zoo_create(zh, "/auth", "", 0, &ZOO_CREATOR_ALL_ACL, 0, NULL, 0));
    sent("aget_acl", zoo_aget_acl(zh, "/auth", on_acl, "x"));
    printf("read only: %d\n", zoo_create(zh, "/read", "", 0, &ZOO_READ_ACL_UNSAFE, 0, NULL, 0));
    printf("set %d delete %d\n", zoo_set(zh, "/read", "", 0, -1), zoo_delete(zh, "/read", -1));
    sent("aset", zoo_aset(zh, "/read", "", 0, -1, on_stat, "x"));
}

static void multi(void) {
    zoo_op_t ops[5];
    zoo_op_result_t results[5];
    char a[50] = "?", b[50] = "?";
    struct Stat stat = {0};
    for (int fails = 0; fails < 4; fails++) {
        memset(results, 0x55, sizeof results);
        zoo_create_op_init(&ops[0], "/multi", "v", 1, open_acl, 0, a, sizeof a);
        zoo_create_op_init(&ops[1], fails == 1 ? "/none/x" : "/multi/n", "v", 1, open_acl, ZOO_SEQUENCE, b, sizeof b);
        zoo_set_op_init(&ops[2], "/multi", "w", 1, fails == 2 ? 9 : 0, &stat);
        zoo_check_op_init(&ops[3], "/multi", 1);
        zoo_delete_op_init(&ops[4], fails == 3 ? "/multi/none" : "/acl", -1);
        int rc = zoo_multi(zh, 5, ops, results);
        printf("multi %d: %d", fails, rc);
        for (int i = 0; i < 5; i++) printf(" %d", results[i].err);
        if (!rc) { printf(" %s %s", results[0].value, results[1].value); show(results[2].stat); printf(" %d", results[2].stat == &stat); zoo_delete(zh, b, -1); zoo_delete(zh, "/multi", -1); }
        puts("");
        memset(results, 0x55, sizeof results);
        sent("amulti", zoo_amulti(zh, 5, ops, results, on_void, "x"));
        for (int i = 0; i < 5; i++) printf(" %d", results[i].err);
        puts("");
        zoo_delete(zh, b, -1); zoo_delete(zh, "/multi", -1);
    }
    printf("none: %d\n", zoo_multi(zh, 0, ops, results));
    sent("none", zoo_amulti(zh, 0, ops, results, on_void, "x"));
}

static void reads(void) {
    char config[1000];
    struct Stat stat;
    struct String_vector v = {0};
    int len = sizeof config;
    printf("getconfig %d", zoo_getconfig(zh, 0, config, &len, &stat));
    printf(" %d bytes\n", len > 0 && len < 1000);
    printf("children %d", zoo_get_children(zh, "/buffer2", 0, &v)); names(&v); puts("");
    deallocate_String_vector(&v);
    zoo_create(zh, "/leaf", "", 0, open_acl, 0, NULL, 0);
    printf("children %d", zoo_get_children(zh, "/leaf", 0, &v)); names(&v); puts("");
    deallocate_String_vector(&v);
    sent("aget_children", zoo_aget_children(zh, "/leaf", 0, on_strings, "x"));
    sent("aget_children", zoo_aget_children(zh, "/none", 0, on_strings, "x"));
    sent("aexists", zoo_aexists(zh, "/none", 0, on_stat, "x"));
    memset(&stat, 0x11, sizeof stat);
    printf("exists %d", zoo_exists(zh, "/none", 0, &stat));
    printf(" leaves %x\n", stat.version);
    printf("reconfig %d\n", zoo_reconfig(zh, NULL, "9", NULL, -1, config, &len, &stat));
}

static void watches(void) {
    struct Stat stat;
    struct String_vector v = {0};
    char data[10];
    int len = 10;
    printf("remove none: %d %d\n", zoo_remove_watches(zh, "/w", ZWATCHTYPE_DATA, hear, "a", 0), zoo_remove_all_watches(zh, "/w", ZWATCHTYPE_ANY, 0));
    printf("wexists %d\n", zoo_wexists(zh, "/w", hear, "exists", &stat));
    printf("wget %d\n", zoo_wget(zh, "/w", hear, "get", data, &len, &stat));
    printf("wchildren %d\n", zoo_wget_children(zh, "/w", hear, "children", &v));
    deallocate_String_vector(&v);
    printf("create %d\n", zoo_create(zh, "/w", "", 0, open_acl, 0, NULL, 0)); settle(1);
    printf("wexists %d\n", zoo_wexists(zh, "/w", hear, "exists", &stat));
    printf("wget %d\n", zoo_wget(zh, "/w", hear, "get", data, &len, &stat));
    printf("wchildren %d\n", zoo_wget_children(zh, "/w", hear, "children", &v));
    deallocate_String_vector(&v);
    printf("child %d\n", zoo_create(zh, "/w/c", "", 0, open_acl, 0, NULL, 0)); settle(1);
    printf("set %d\n", zoo_set(zh, "/w", "", 0, -1)); settle(2);
    printf("wexists %d\n", zoo_wexists(zh, "/w/c", hear, "same", &stat));
    printf("wchildren %d\n", zoo_wget_children(zh, "/w/c", hear, "same", &v));
    deallocate_String_vector(&v);
    printf("delete %d\n", zoo_delete(zh, "/w/c", -1)); settle(1);
    printf("wexists %d\n", zoo_wexists(zh, "/w", hear, "other", &stat));
    printf("remove wrong: %d\n", zoo_remove_watches(zh, "/w", ZWATCHTYPE_CHILD, hear, "other", 0));
    printf("remove: %d\n", zoo_remove_watches(zh, "/w", ZWATCHTYPE_DATA, hear, "other", 0));
    printf("remove again: %d\n", zoo_remove_watches(zh, "/w", ZWATCHTYPE_DATA, hear, "other", 0));
    printf("delete %d\n", zoo_delete(zh, "/w", -1)); settle(0);
}

static int errno_of_calls(void) {
    struct Stat stat;
    int odd = 0;
    for (int i = 0; i < 300; i++) {
        errno = 0;
        zoo_exists(zh, i % 2 ? "/" : "/none", 0, &stat);
        odd += errno != 0;
    }
    return odd;
}

static volatile int connected;
static void session(zhandle_t *of, int type, int state, const char *path, void *context) {
    printf("session: %d %d '%s' %s\n", type, state, path ? path : "null", (char *)context);
    (void)of;
    if (type == ZOO_SESSION_EVENT && state == ZOO_CONNECTED_STATE) connected = 1;
}

int main(int argc, char **argv) {
    char chroot[200];
    if (argc != 2) return 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zh = zookeeper_init(argv[1], session, 10000, NULL, "context", 0);
    while (!connected) usleep(10000);
    printf("state %d recoverable %d timeout %d context %s id %d\n", zoo_state(zh), is_unrecoverable(zh), zoo_recv_timeout(zh), (char *)zoo_get_context(zh), zoo_client_id(zh)->client_id != 0);
    printf("server is %s\n", strcmp(zoo_get_current_server(zh), argv[1]) ? zoo_get_current_server(zh) : "the one");
    paths(); buffers(); modes(); acls(); multi(); reads(); watches(); auth();
    printf("errno was set %d times\n", errno_of_calls());
    printf("close %d\n", zookeeper_close(zh));

    snprintf(chroot, sizeof chroot, "%s/leaf", argv[1]);
    connected = 0;
    zh = zookeeper_init(chroot, session, 10000, NULL, "context", 0);
    while (!connected) usleep(10000);
    puts("==== in a chroot");
    char path[100];
    struct Stat stat;
    printf("exists / %d\n", zoo_exists(zh, "/", 0, &stat));
    printf("create %d", zoo_create(zh, "/x", "", 0, open_acl, ZOO_SEQUENCE, path, sizeof path)); printf(" %s\n", path);
    sent("acreate", zoo_acreate(zh, "/y", "", 0, open_acl, 0, on_string, "x"));
    sent("async", zoo_async(zh, "/y", on_string, "x"));
    printf("wexists %d\n", zoo_wexists(zh, "/y", hear, "y", &stat));
    printf("delete %d\n", zoo_delete(zh, "/y", -1)); settle(1);
    multi();
    printf("create / %d\n", zoo_create(zh, "/", "", 0, open_acl, 0, path, sizeof path));
    printf("close %d\n", zookeeper_close(zh));
    return 0;
}
