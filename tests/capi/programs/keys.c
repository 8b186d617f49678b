/*
 * Calls while a thread ends. Destructors run in the order of their keys, so it matters whether the
 * program has created its key before or after the library's first use.
 */
#include "case.h"

#include <threads.h>

static zhandle_t *zh;
static char node[64];
static volatile int is_closed;

static void begin(void) {
    static int count;
    zh = open_handle();
    snprintf(node, sizeof node, "/keys-%d-%d", getpid(), count++);
    check_rc(zoo_create(zh, node, "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0), ZOK, node);
}

/* Several calls, because only a call that has to sleep needs the thread's state. */
static void write_often(void) {
    for (int i = 0; i < 20; i++) check_rc(zoo_set(zh, node, "x", 1, -1), ZOK, "a write");
}

static void only_close(void *unused) {
    (void)unused;
    check_rc(zookeeper_close(zh), ZOK, "the close");
    is_closed = 1;
}

static void write_and_close(void *unused) {
    write_often();
    only_close(unused);
}

static pthread_key_t key;

static void create_key(void (*destructor)(void *)) {
    /* Most programs have used up the key 0, which Rust's std would give back. */
    check(!pthread_key_create(&key, NULL) && !pthread_key_create(&key, destructor), "no key");
}

static void set_key(void) { pthread_setspecific(key, &key); }

static void (*work)(void);
static void *run_work(void *unused) {
    work();
    return unused;
}

static void check_closed(void) { check(is_closed, "the destructor has not closed the handle"); }

/* Runs `function` on a new thread, whose end must close the handle. */
static void on_thread(void (*function)(void)) {
    pthread_t thread;
    work = function;
    is_closed = 0;
    check(!pthread_create(&thread, NULL, run_work, NULL), "no thread");
    pthread_join(thread, NULL);
    check_closed();
}

static void begin_and_set_key(void) {
    begin();
    write_often();
    set_key();
}

static void write_and_set_key(void) {
    write_often();
    set_key();
}

static void key_that_is_older_than_the_first_call(void) {
    create_key(write_and_close);
    on_thread(begin_and_set_key);
}

static void key_that_is_newer_than_the_first_call(void) {
    begin();
    create_key(write_and_close);
    on_thread(write_and_set_key);
}

static void key_of_a_thread_without_an_earlier_call(void) {
    begin();
    create_key(write_and_close);
    on_thread(set_key);
}

static void use_another_handle(void *unused) {
    only_close(unused);
    is_closed = 0;
    begin();
    write_and_close(unused);
}

static void key_whose_destructor_opens_a_handle(void) {
    begin();
    create_key(use_another_handle);
    on_thread(write_and_set_key);
}

static void close_in_second_round(void *value) {
    if (value == &key) pthread_setspecific(key, &zh);
    else write_and_close(value);
}

static void key_that_its_destructor_sets_again(void) {
    begin();
    create_key(close_in_second_round);
    on_thread(write_and_set_key);
}

static void key_of_the_main_thread(void) {
    begin();
    create_key(write_and_close);
    write_and_set_key();
    atexit(check_closed);
    pthread_exit(NULL);
}

static void begin_and_set_c11_key(void) {
    tss_t c11_key;
    begin();
    write_often();
    check(tss_create(&c11_key, NULL) == thrd_success && tss_create(&c11_key, write_and_close) == thrd_success, "no key");
    tss_set(c11_key, &key);
}

static void key_of_c11(void) { on_thread(begin_and_set_c11_key); }

/* What a C++ compiler calls for a thread_local object. Such objects end in the reverse order. */
int __cxa_thread_atexit_impl(void (*destructor)(void *), void *object, void *library);
extern void *__dso_handle;

static void construct_object_and_begin(void) {
    __cxa_thread_atexit_impl(write_and_close, NULL, &__dso_handle);
    begin();
    write_often();
}

static void thread_local_object_that_is_older_than_the_first_call(void) { on_thread(construct_object_and_begin); }

static volatile int has_callback_begun, has_callback_ended;

static void slow_completion(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    has_callback_begun = 1;
    usleep(300000);
    has_callback_ended = 1;
}

static void close_during_callback(void *unused) {
    check(reaches(&has_callback_begun, 1), "no callback");
    only_close(unused);
    check(has_callback_ended, "a callback runs after the close");
}

static void begin_callback_and_set_key(void) {
    write_and_set_key();
    check_rc(zoo_aexists(zh, node, 0, slow_completion, NULL), ZOK, "the read");
}

static void close_in_a_key_waits_for_the_last_callback(void) {
    begin();
    create_key(close_during_callback);
    on_thread(begin_callback_and_set_key);
}

int main(int argc, char **argv) {
    static const struct named cases[] = {
        CASE(key_that_is_older_than_the_first_call),
        CASE(key_that_is_newer_than_the_first_call),
        CASE(key_of_a_thread_without_an_earlier_call),
        CASE(key_whose_destructor_opens_a_handle),
        CASE(key_that_its_destructor_sets_again),
        CASE(key_of_the_main_thread),
        CASE(key_of_c11),
        CASE(thread_local_object_that_is_older_than_the_first_call),
        CASE(close_in_a_key_waits_for_the_last_callback),
        {NULL, NULL},
    };
    return run_case(argc, argv, cases);
}
