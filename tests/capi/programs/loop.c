/* A program with a main loop: callbacks write into a pipe, and the loop polls it. It follows a node
 * through its life. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

static int queue[2];

static void post(const char *line) {
    /* A line that is shorter than PIPE_BUF arrives in one piece. */
    if (write(queue[1], line, strlen(line)) < 0) abort();
}

static void watch(zhandle_t *zh, int type, int state, const char *path, void *name) {
    char line[300];
    (void)zh;
    if (type == ZOO_SESSION_EVENT)
        snprintf(line, sizeof line, "%s: session %s\n", (char *)name, state == ZOO_CONNECTED_STATE ? "connected" : "lost");
    else
        snprintf(line, sizeof line, "%s: event %d of %s\n", (char *)name, type, path);
    post(line);
}

static void got(int rc, const char *value, int len, const struct Stat *stat, const void *name) {
    char line[300];
    if (rc) snprintf(line, sizeof line, "%s: %s\n", (char *)name, zerror(rc));
    else snprintf(line, sizeof line, "%s: '%.*s', version %d\n", (char *)name, len, value, stat->version);
    post(line);
}

static void found(int rc, const struct Stat *stat, const void *name) {
    char line[300];
    snprintf(line, sizeof line, "%s: %s, %d bytes\n", (char *)name, zerror(rc), stat ? stat->dataLength : -1);
    post(line);
}

static void listed(int rc, const struct String_vector *names, const void *name) {
    char line[300];
    snprintf(line, sizeof line, "%s: %s, %d children\n", (char *)name, zerror(rc), names ? names->count : -1);
    post(line);
}

static void finished(int rc, const void *name) {
    char line[300];
    snprintf(line, sizeof line, "%s: %s\n", (char *)name, zerror(rc));
    post(line);
}

static void created(int rc, const char *path, const void *name) {
    char line[300];
    snprintf(line, sizeof line, "%s: %s, %s\n", (char *)name, zerror(rc), path ? path : "none");
    post(line);
}

/* Prints what comes until nothing has come for a while. */
static void turn(void) {
    struct pollfd ready = {queue[0], POLLIN, 0};
    char text[4096];
    while (poll(&ready, 1, 500) > 0) {
        ssize_t len = read(queue[0], text, sizeof text);
        if (len <= 0) abort();
        fwrite(text, 1, (size_t)len, stdout);
    }
    puts("--");
}

int main(int argc, char **argv) {
    if (argc != 2 || pipe(queue)) return 2;
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zhandle_t *zh = zookeeper_init(argv[1], watch, 10000, NULL, "session", 0);
    if (!zh) return 1;
    for (int i = 0; i < 6000 && zoo_state(zh) != ZOO_CONNECTED_STATE; i++) usleep(10000);
    turn();
    zoo_awexists(zh, "/loop", watch, "watch 1", found, "exists");
    zoo_awget(zh, "/loop", watch, "watch 2", got, "get");
    zoo_acreate(zh, "/loop", "one", 3, &ZOO_OPEN_ACL_UNSAFE, 0, created, "create");
    turn();
    zoo_awget(zh, "/loop", watch, "watch 3", got, "get");
    zoo_awget_children(zh, "/loop", watch, "watch 4", listed, "children");
    zoo_acreate(zh, "/loop/child", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, created, "create");
    zoo_aset(zh, "/loop", "three", 5, 0, found, "set");
    zoo_aset(zh, "/loop", "four", 4, 0, found, "set");
    turn();
    zoo_aexists(zh, "/loop/child", 1, found, "exists");
    zoo_adelete(zh, "/loop/child", -1, finished, "delete");
    zoo_adelete(zh, "/loop", -1, finished, "delete");
    zoo_adelete(zh, "/loop", -1, finished, "delete");
    turn();
    zookeeper_close(zh);
    turn();
    return 0;
}
