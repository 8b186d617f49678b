/* A daemon that does its work only while it holds a lock, as the recipes of the documentation have
 * it: each of several processes has an ephemeral node with a number, and waits for the one before
 * it. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

enum { WORKERS = 4, ROUNDS = 5 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static int connected, events;

static void watch(zhandle_t *zh, int type, int state, const char *path, void *context) {
    (void)zh, (void)path, (void)context;
    pthread_mutex_lock(&mutex);
    if (type == ZOO_SESSION_EVENT) connected = state == ZOO_CONNECTED_STATE;
    else events++;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
}

static void must(int rc, const char *what) {
    if (rc == ZOK) return;
    printf("%s: %s\n", what, zerror(rc));
    exit(1);
}

/* Returns the last name before `own`, or an empty one. */
static void before(zhandle_t *zh, const char *own, char *found) {
    struct String_vector names;
    must(zoo_get_children(zh, "/daemon/lock", 0, &names), "list");
    *found = 0;
    for (int i = 0; i < names.count; i++)
        if (strcmp(names.data[i], own) < 0 && strcmp(names.data[i], found) > 0) strcpy(found, names.data[i]);
    deallocate_String_vector(&names);
}

static void lock(zhandle_t *zh, char *path, int room) {
    char other[100], watched[200];
    struct Stat stat;
    must(zoo_create(zh, "/daemon/lock/n-", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL | ZOO_SEQUENCE, path, room), "lock");
    for (;;) {
        before(zh, strrchr(path, '/') + 1, other);
        if (!*other) return;
        snprintf(watched, sizeof watched, "/daemon/lock/%s", other);
        pthread_mutex_lock(&mutex);
        int seen = events;
        pthread_mutex_unlock(&mutex);
        if (zoo_wexists(zh, watched, watch, NULL, &stat) != ZOK) continue;
        pthread_mutex_lock(&mutex);
        while (events == seen) pthread_cond_wait(&changed, &mutex);
        pthread_mutex_unlock(&mutex);
    }
}

static zhandle_t *open_handle(const char *host) {
    zhandle_t *zh = zookeeper_init(host, watch, 10000, NULL, NULL, 0);
    if (!zh) exit(1);
    pthread_mutex_lock(&mutex);
    while (!connected) pthread_cond_wait(&changed, &mutex);
    pthread_mutex_unlock(&mutex);
    return zh;
}

static int work(const char *host) {
    char path[100], text[20];
    zhandle_t *zh = open_handle(host);
    for (int i = 0; i < ROUNDS; i++) {
        int len = sizeof text - 1;
        lock(zh, path, sizeof path);
        /* Not atomic, and so wrong without the lock. */
        must(zoo_get(zh, "/daemon/count", 0, text, &len, NULL), "read");
        text[len] = 0;
        len = snprintf(text, sizeof text, "%d", atoi(text) + 1);
        must(zoo_set(zh, "/daemon/count", text, len, -1), "write");
        must(zoo_delete(zh, path, -1), "unlock");
    }
    return zookeeper_close(zh) != ZOK;
}

int main(int argc, char **argv) {
    char text[20];
    int len = sizeof text - 1, failed = 0;
    pid_t workers[WORKERS];
    if (argc != 2) return 2;
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    if (getenv("WORKER")) return work(argv[1]);
    zhandle_t *zh = open_handle(argv[1]);
    must(zoo_create(zh, "/daemon", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), "create");
    must(zoo_create(zh, "/daemon/lock", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), "create");
    must(zoo_create(zh, "/daemon/count", "0", 1, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), "create");
    setenv("WORKER", "yes", 1);
    for (int i = 0; i < WORKERS; i++)
        if (!(workers[i] = fork())) {
            execv("/proc/self/exe", argv);
            _exit(127);
        }
    for (int i = 0; i < WORKERS; i++) {
        int status;
        waitpid(workers[i], &status, 0);
        failed += status != 0;
    }
    must(zoo_get(zh, "/daemon/count", 0, text, &len, NULL), "read");
    printf("%d workers failed; the lock was held %.*s times\n", failed, len, text);
    return zookeeper_close(zh) != ZOK;
}
