/* A relay on the loopback interface between a case and its server, for outages. Include case.h first. */
#include <arpa/inet.h>
#include <netdb.h>
#include <poll.h>
#include <stdatomic.h>

enum relay_mode {
    /* Nothing listens. Only as the first mode. */
    REFUSES,
    PASSES,
    /* Closes every connection. */
    CLOSES,
    /* Keeps the connections, and passes nothing on. */
    SWALLOWS
};

static _Atomic enum relay_mode relay_mode;
static atomic_int relay_connections;
static int relay_listener;
static struct sockaddr_in relay_server;

/* Serves one connection until either side ends it. */
static void relay_serve(int client) {
    struct pollfd ends[2] = {{.fd = client, .events = POLLIN}, {.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN}};
    int is_open = relay_mode != CLOSES && !connect(ends[1].fd, (struct sockaddr *)&relay_server, sizeof relay_server);
    while (is_open && relay_mode != CLOSES) {
        if (poll(ends, 2, 10) < 1) continue;
        int from = ends[0].revents ? 0 : 1;
        char bytes[4096];
        ssize_t len = recv(ends[from].fd, bytes, sizeof bytes, 0);
        is_open = len > 0 && (relay_mode == SWALLOWS || send(ends[1 - from].fd, bytes, (size_t)len, MSG_NOSIGNAL) == len);
    }
    close(ends[0].fd);
    close(ends[1].fd);
}

static pthread_t relay_thread;

static void *relay_run(void *unused) {
    for (int client; (client = accept(relay_listener, NULL, NULL)) >= 0;) {
        relay_connections++;
        relay_serve(client);
    }
    return unused;
}

static void relay_stop(void) {
    relay_mode = CLOSES;
    shutdown(relay_listener, SHUT_RDWR);
    pthread_join(relay_thread, NULL);
}

static void relay_set(enum relay_mode mode) {
    if (atomic_exchange(&relay_mode, mode) != REFUSES || mode == REFUSES) return;
    check(!listen(relay_listener, 64) && !pthread_create(&relay_thread, NULL, relay_run, NULL), "no relay");
    atexit(relay_stop);
}

/* Returns the connect string of the relay, which serves one connection at a time. */
static const char *relay_start(enum relay_mode mode) {
    static char address[32];
    char name[64], port[8];
    struct addrinfo *found, wanted = {.ai_family = AF_INET};
    check(sscanf(host, "%63[^:]:%7[0-9]", name, port) == 2 && !getaddrinfo(name, port, &wanted, &found), "no %s", host);
    memcpy(&relay_server, found->ai_addr, sizeof relay_server);
    freeaddrinfo(found);

    struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof own;
    relay_listener = socket(AF_INET, SOCK_STREAM, 0);
    check(!bind(relay_listener, (struct sockaddr *)&own, len), "no port");
    getsockname(relay_listener, (struct sockaddr *)&own, &len);
    snprintf(address, sizeof address, "127.0.0.1:%d", ntohs(own.sin_port));
    relay_set(mode);
    return address;
}
