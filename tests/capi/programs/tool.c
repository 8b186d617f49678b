/* A tool that makes one call after the other: it stores a small tree, changes it, lists it and
 * deletes it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

static zhandle_t *zh;

static void done(const char *what, int rc) { printf("%s: %s\n", what, zerror(rc)); }

static void list(const char *path, int depth) {
    struct String_vector names;
    char data[100], child[300];
    int len = sizeof data - 1;
    struct Stat stat;
    int rc = zoo_get(zh, path, 0, data, &len, &stat);
    if (rc) return done(path, rc);
    data[len > 0 ? len : 0] = 0;
    printf("%*s%s = '%s', version %d, %d children\n", 2 * depth, "", path, data, stat.version, stat.numChildren);
    if ((rc = zoo_get_children(zh, path, 0, &names))) return done(path, rc);
    /* In the order of their names. */
    for (int i = 0; i < names.count; i++)
        for (int j = i + 1; j < names.count; j++)
            if (strcmp(names.data[j], names.data[i]) < 0) {
                char *other = names.data[i];
                names.data[i] = names.data[j];
                names.data[j] = other;
            }
    for (int i = 0; i < names.count; i++) {
        snprintf(child, sizeof child, "%s/%s", path, names.data[i]);
        list(child, depth + 1);
    }
    deallocate_String_vector(&names);
}

int main(int argc, char **argv) {
    char path[100];
    if (argc != 2) return 2;
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    zh = zookeeper_init(argv[1], NULL, 10000, NULL, NULL, 0);
    if (!zh) return 1;
    while (zoo_state(zh) != ZOO_CONNECTED_STATE) usleep(10000);

    done("create", zoo_create(zh, "/tool", "root", 4, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0));
    done("create again", zoo_create(zh, "/tool", "root", 4, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0));
    done("create without a parent", zoo_create(zh, "/none/x", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0));
    for (int i = 0; i < 3; i++) {
        done("create", zoo_create(zh, "/tool/n-", "x", 1, &ZOO_READ_ACL_UNSAFE, ZOO_SEQUENCE, path, sizeof path));
        printf("it is %s\n", path);
    }
    done("create", zoo_create(zh, "/tool/mine", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0));
    done("below it", zoo_create(zh, "/tool/mine/x", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0));
    done("set", zoo_set(zh, "/tool", "changed", 7, 0));
    done("set an old version", zoo_set(zh, "/tool", "changed", 7, 0));
    done("set without a right", zoo_set(zh, path, "changed", 7, -1));
    list("/tool", 0);
    done("delete with children", zoo_delete(zh, "/tool", -1));
    done("delete", zoo_delete(zh, path, -1));
    done("delete again", zoo_delete(zh, path, -1));
    done("a bad path", zoo_delete(zh, "/a//b", -1));
    list("/tool", 0);
    done("close", zookeeper_close(zh));
    return 0;
}
