/*
 * Removes watchers while the other session changes their node. Which side wins is open, so the trace
 * only says whether exactly one did.
 */

struct race {
    int delay_us, removal_code;
    _Atomic int events;
};

static sem_t race_call_is_complete;

static void racing_watcher(zhandle_t *of, int type, int now, const char *path, void *race) {
    (void)of, (void)now, (void)path;
    if (type != ZOO_SESSION_EVENT) ((struct race *)race)->events++;
}

static void racing_removal_done(int rc, const void *race) {
    ((struct race *)race)->removal_code = rc;
    sem_post(&race_call_is_complete);
}

static void callbacks_are_over(int rc, const struct Stat *stat, const void *data) {
    (void)rc, (void)stat, (void)data;
    sem_post(&race_call_is_complete);
}

static struct path racing_path(const char *below) {
    struct path path;
    snprintf(path.text, sizeof path.text, "%s/batches", below);
    return path;
}

static void *change_racing_node(void *race) {
    usleep((unsigned)((struct race *)race)->delay_us);
    check_rc(zoo_set(other, racing_path(root).text, "r", 1, -1), ZOK, "the change");
    return NULL;
}

/* Differs: zoo_aremove_watches with `local`. */
static void race_removal_with_change(struct race *race) {
    enum { BLOCKING, LOCAL, ASYNCHRONOUS } form = one_in(2) ? BLOCKING : roll(3);
    int delay_us = roll(600);
    struct path path = racing_path(prefix);
    pthread_t changer;
    *race = (struct race){.delay_us = roll(600)};
    check_rc(zoo_wexists(zh, path.text, racing_watcher, race, NULL), ZOK, "the watch");
    pthread_create(&changer, NULL, change_racing_node, race);
    usleep((unsigned)delay_us);
    if (form == ASYNCHRONOUS) {
        void_completion_t *done = (void_completion_t *)racing_removal_done;
        int rc = zoo_aremove_watches(zh, path.text, ZWATCHTYPE_DATA, racing_watcher, race, 0, done, race);
        if (rc == ZOK) await(&race_call_is_complete, "the removal");
        else race->removal_code = rc;
    } else {
        race->removal_code = zoo_remove_watches(zh, path.text, ZWATCHTYPE_DATA, racing_watcher, race, form == LOCAL);
    }
    pthread_join(changer, NULL);
    check_rc(zoo_aexists(zh, "/", 0, callbacks_are_over, NULL), ZOK, "the last call");
    await(&race_call_is_complete, "the callbacks");
    int is_removed = race->removal_code == ZOK;
    int is_called = race->removal_code == ZNOWATCHER && race->events == 1;
    say("removal beside a change, form %d:", form);
    if (is_removed ? !race->events : is_called) put(" one side won");
    else put(" = %d, %d events", race->removal_code, race->events);
}

static void race_round(void) {
    static struct race races[20];
    for (int i = 0; i < COUNT(races); i++) race_removal_with_change(&races[i]);
    print_lines();
}
