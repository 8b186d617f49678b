/* zookeeper_init_sasl, which Debian's build of Apache's library does not have. The argument is a directory. */
#include "case.h"

/* What Cyrus's sasl.h and the header of 3.9 declare. */
enum { CB_USER = 0x4001, CB_AUTHNAME = 0x4002, CB_PASS = 0x4004, BADPARAM = -7 };
struct callback {
    unsigned long id;
    void *function, *context;
};
struct secret {
    unsigned long len;
    char data[32];
};
struct params {
    const char *service, *host, *mechlist;
    const struct callback *callbacks;
};
struct password {
    const char *file;
    void *context;
    int (*decrypt)(const char *content, size_t len, void *context, char *to, size_t room, size_t *written);
};
zhandle_t *zookeeper_init_sasl(const char *, watcher_fn, int, const clientid_t *, void *, int, log_callback_fn, struct params *);
struct callback *zoo_sasl_make_basic_callbacks(const char *user, const char *realm, const char *file);
struct callback *zoo_sasl_make_password_callbacks(const char *user, const char *realm, struct password *);

static zhandle_t *start(const char *mechlist, const struct callback *callbacks) {
    struct params params = {"zookeeper", "zk-sasl-md5", mechlist, callbacks};
    return zookeeper_init_sasl(host, on_session, 10000, NULL, NULL, 0, NULL, &params);
}

/* Checks whom the server takes the handle for, and closes it. Null is nobody. */
static void is_user(zhandle_t *zh, const char *user) {
    static int opened;
    char path[64];
    struct ACL_vector acl;
    check(zh != NULL, "no handle: %s", zerror(errno));
    check(reaches(&connections, ++opened), "not connected");
    int rc = zoo_create(zh, "/own-", "", 0, &ZOO_CREATOR_ALL_ACL, ZOO_EPHEMERAL_SEQUENTIAL, path, sizeof path);
    check_rc(rc, user ? ZOK : ZINVALIDACL, "create");
    if (user) {
        check_rc(zoo_get_acl(zh, path, &acl, NULL), ZOK, "get_acl");
        struct Id id = acl.data[0].id;
        check(acl.count == 1 && !strcmp(id.scheme, "sasl") && !strcmp(id.id, user), "%s:%s", id.scheme, id.id);
        deallocate_ACL_vector(&acl);
    }
    zookeeper_close(zh);
}

static const char *file_with(const char *content) {
    static char name[4096];
    snprintf(name, sizeof name, "%s/password", argument);
    FILE *file = fopen(name, "w");
    check(file && fputs(content, file) >= 0 && !fclose(file), "cannot write %s", name);
    return name;
}

static void password_is_the_first_line_of_a_file(void) {
    char user[] = "alice";
    struct callback *callbacks = zoo_sasl_make_basic_callbacks(user, NULL, file_with("alice-secret\nmore\n"));
    user[0] = 'x';
    is_user(start("DIGEST-MD5", callbacks), "alice");
    is_user(start("PLAIN digest-md5,GSSAPI", callbacks), "alice");
    free(callbacks);
}

/* Reverses the content. With a context, it claims more than there is room for. */
static int reverse(const char *content, size_t len, void *context, char *to, size_t room, size_t *written) {
    for (size_t i = 0; i < len; i++) to[i] = content[len - 1 - i];
    *written = context ? room + 1 : len;
    return 0;
}

static void password_file_is_decrypted_by_the_program(void) {
    struct password password = {file_with("terces-bob"), NULL, reverse};
    struct callback *callbacks = zoo_sasl_make_password_callbacks("bob", "zk-sasl-md5", &password);
    is_user(start("DIGEST-MD5", callbacks), "bob");
    free(callbacks);
}

/* Returns the context up to a space. */
static int give_name(void *context, int id, const char **name, unsigned *len) {
    (void)id;
    *name = context;
    *len = (unsigned)strcspn(context, " ");
    return 0;
}

static int give_password(void *connection, void *context, int id, struct secret **secret) {
    *secret = context;
    return connection && id == CB_PASS ? 0 : BADPARAM;
}

static struct secret right = {10, "bob-secret and more"}, wrong = {5, "wrong"};

static void program_has_callbacks_of_its_own(void) {
    struct callback own[] = {{CB_PASS, give_password, &right}, {CB_AUTHNAME, give_name, "bob and more"}, {0}};
    is_user(start("DIGEST-MD5", own), "bob");
}

static void without_parameters_nobody_logs_in(void) {
    is_user(zookeeper_init_sasl(host, on_session, 10000, NULL, NULL, 0, NULL, NULL), NULL);
}

static void wrong_password_ends_the_handle(void) {
    struct callback own[] = {{CB_AUTHNAME, give_name, "bob"}, {CB_PASS, give_password, &wrong}, {0}};
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zhandle_t *zh = start("DIGEST-MD5", own);
    for (int i = 0; i < 4000 && !state; i++) usleep(5000);
    check(state == ZOO_AUTH_FAILED_STATE && !connections, "state %d", state);
    zookeeper_close(zh);
}

static void is_refused(const char *mechlist, const struct callback *callbacks, int reason) {
    check(start(mechlist, callbacks) == NULL, "a handle");
    check_rc(errno, reason, "errno");
}

static void other_logins_are_unimplemented(void) {
    struct callback as_other[] = {{CB_USER, give_name, "alice"}, {CB_AUTHNAME, give_name, "bob"}, {CB_PASS, give_password, &right}, {0}};
    struct callback interactive[] = {{CB_AUTHNAME, give_name, "bob"}, {CB_PASS, NULL, NULL}, {0}};
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    is_refused("SCRAM-SHA-256", as_other + 1, ZUNIMPLEMENTED);
    is_refused("DIGEST-MD5", as_other, ZUNIMPLEMENTED);
    is_refused("DIGEST-MD5", interactive, ZUNIMPLEMENTED);
    is_refused("DIGEST-MD5", NULL, ZUNIMPLEMENTED);
}

static void wrong_arguments_are_errors(void) {
    struct password too_long = {file_with("x"), &too_long, reverse}, no_file = {NULL, NULL, reverse};
    struct callback *lists[] = {
        zoo_sasl_make_basic_callbacks("bob", NULL, "/no/such/file"),
        zoo_sasl_make_basic_callbacks(NULL, NULL, too_long.file),
        zoo_sasl_make_basic_callbacks("\xff", NULL, too_long.file),
        zoo_sasl_make_password_callbacks("bob", NULL, &too_long),
        zoo_sasl_make_password_callbacks("bob", NULL, &no_file),
    };
    for (unsigned i = 0; i < sizeof lists / sizeof *lists; i++) {
        is_refused("DIGEST-MD5", lists[i], EINVAL);
        free(lists[i]);
    }
    is_refused(NULL, NULL, EINVAL);
    check(!zoo_sasl_make_password_callbacks("bob", NULL, NULL), "a list without a password");
}

static void kerberos_ticket_logs_in(void) {
    struct params params = {"zookeeper", "localhost", "GSSAPI", NULL};
    is_user(zookeeper_init_sasl(host, on_session, 10000, NULL, NULL, 0, NULL, &params), "alice");
}

static const struct named cases[] = {
    CASE(password_is_the_first_line_of_a_file),
    CASE(password_file_is_decrypted_by_the_program),
    CASE(program_has_callbacks_of_its_own),
    CASE(without_parameters_nobody_logs_in),
    CASE(wrong_password_ends_the_handle),
    CASE(other_logins_are_unimplemented),
    CASE(wrong_arguments_are_errors),
    CASE(kerberos_ticket_logs_in),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
