/*
 * Locks and elections for new C code, which Apache's library does not have. The examples are in EXAMPLES.md.
 *
 * A lock is held by one client at a time; the others wait in a queue. Clients of Kazoo and Curator take part. An
 * election is a lock whose holder leads.
 */
#ifndef ZOOKEEPER_LOCK_H
#define ZOOKEEPER_LOCK_H

#include <stdint.h>
#include <zookeeper/zookeeper.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * Waits for the lock at this path, and creates the path if it is missing. The others see the name.
 *
 * Returns ZOPERATIONTIMEOUT if another client still holds the lock after timeout_ms. 0 does not wait for other
 * clients; -1 waits without a limit. Must not be called in a callback. Without a connection, 0 retries for 30 s, or
 * for the session timeout if that is longer, and returns ZCONNECTIONLOSS.
 *
 * The fence is a number that is greater than that of every earlier holder. It also stands for the lock in the calls
 * below. Send it with each write to the resource that the lock protects, and let the resource reject lower ones: a
 * program that was stopped for a while may write once more before it notices that the lock is lost.
 */
int zkb_lock(zhandle_t *zh, const char *path, const char *name, int timeout_ms, int64_t *fence);

/*
 * Returns 1 while the lock is held, and 0 once it is lost or released. It never waits: call it before each step.
 *
 * The first call starts a watch on the holder's node, so that later calls notice if an operator deletes the node. Each
 * call answers from what the client knows, so after a deletion one call may still return 1. Only the fence is exact.
 * The watch costs one event, and one request at the first call and then every 20 s.
 */
int zkb_is_held(zhandle_t *zh, int64_t fence);

/* Releases the lock. zookeeper_close releases all locks of its handle. */
int zkb_unlock(zhandle_t *zh, int64_t fence);

/* Lists the names of the holder, which is the first, and of those who wait. Free it with deallocate_String_vector. */
int zkb_contenders(zhandle_t *zh, const char *path, struct String_vector *names);

#ifdef __cplusplus
}
#endif

#endif
