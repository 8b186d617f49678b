/* Functions that the header hides from programs with threads, or that Debian's release does not have. */
#include "case.h"

#include <dlfcn.h>

int zookeeper_interest(zhandle_t *zh, int *fd, int *interest, struct timeval *timeout);
int zookeeper_process(zhandle_t *zh, int events);

/* The loader looks for both before the program starts, as it does for the Tcl binding. */
void *const referred_to[] = {(void *)zookeeper_interest, (void *)zookeeper_process};

static void program_that_refers_to_the_calls_without_threads_starts(void) {
    check_rc(zookeeper_close(open_handle()), ZOK, "close");
}

static void calls_without_threads_are_unimplemented(void) {
    int fd, interest;
    struct timeval timeout;
    zhandle_t *zh = open_handle();
    check_rc(zookeeper_interest(zh, &fd, &interest, &timeout), ZUNIMPLEMENTED, "interest");
    check_rc(zookeeper_process(zh, 0), ZUNIMPLEMENTED, "process");
    check_rc(zoo_exists(zh, "/", 0, NULL), ZOK, "exists");
    zookeeper_close(zh);
}

static void version_has_three_numbers(void) {
    int major, minor, patch;
    char more;
    const char *(*version)(void) = (const char *(*)(void))dlsym(RTLD_DEFAULT, "zoo_version_str");
    check(version != NULL, "no zoo_version_str");
    check(sscanf(version(), "%d.%d.%d%c", &major, &minor, &patch, &more) == 3 && major == 3, "%s", version());
}

static const struct named cases[] = {
    CASE(program_that_refers_to_the_calls_without_threads_starts),
    CASE(calls_without_threads_are_unimplemented),
    CASE(version_has_three_numbers),
    {0},
};

int main(int argc, char **argv) { return run_case(argc, argv, cases); }
