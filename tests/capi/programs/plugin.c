/*
 * A plugin for loader.c that waits for the library in its constructor or destructor, as a static
 * object of C++ does. The loader holds its lock meanwhile.
 */
#include "case.h"

static zhandle_t *zh;
static char node[64];
static void (*after_load)(void), (*at_unload)(void);

static void nothing(void) {}

static void connect_handle(void) { zh = open_handle(); }

static void start_handle(void) {
    zh = zookeeper_init(host, NULL, 10000, NULL, NULL, 0);
    check(zh != NULL, "no handle");
}

static void use_handle(void) {
    snprintf(node, sizeof node, "/plugin-%d", getpid());
    check_rc(zoo_create(zh, node, "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0), ZOK, node);
    check_rc(zoo_aexists(zh, node, 0, on_stat, NULL), ZOK, "the read");
    check(reaches(&completions, 1) && last_rc == ZOK, "no completion");
}

static void close_handle(void) { check_rc(zookeeper_close(zh), ZOK, "the close"); }

static void connect_and_use(void) {
    connect_handle();
    use_handle();
}

static void use_and_close(void) {
    use_handle();
    close_handle();
}

static void whole_life(void) {
    connect_handle();
    use_and_close();
}

/* The constructor runs the case, which also chooses the later steps. */
static void then(void (*loaded)(void), void (*unloading)(void)) {
    after_load = loaded;
    at_unload = unloading;
}

static void plugin_connects_in_its_constructor(void) {
    connect_handle();
    then(use_and_close, nothing);
}

static void plugin_opens_and_closes_in_its_constructor(void) {
    whole_life();
    then(nothing, nothing);
}

static void plugin_calls_in_its_destructor(void) { then(connect_handle, use_and_close); }
static void plugin_closes_in_its_destructor(void) { then(connect_and_use, close_handle); }
static void plugin_closes_a_new_handle_in_its_destructor(void) { then(start_handle, close_handle); }
static void plugin_opens_and_closes_in_its_destructor(void) { then(nothing, whole_life); }

/* glibc passes the program's arguments to each constructor. */
__attribute__((constructor)) static void load(int argc, char **argv) {
    static const struct named cases[] = {
        CASE(plugin_connects_in_its_constructor),
        CASE(plugin_opens_and_closes_in_its_constructor),
        CASE(plugin_calls_in_its_destructor),
        CASE(plugin_closes_in_its_destructor),
        CASE(plugin_closes_a_new_handle_in_its_destructor),
        CASE(plugin_opens_and_closes_in_its_destructor),
        {NULL, NULL},
    };
    run_case(argc, argv, cases);
}

static int *has_ended;

/* The loader calls this between dlopen and dlclose. */
void run_plugin(int *flag) {
    has_ended = flag;
    after_load();
}

__attribute__((destructor)) static void unload(void) {
    at_unload();
    *has_ended = 1;
}
