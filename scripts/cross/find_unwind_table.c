// What GCC's unwinder needs in a static program with musl. Without it, a panic ends the process.

#include <pthread.h>

// The unwinder's references to these are weak, so the linker would leave them null.
void *const unwinder_needs[] = {pthread_once, pthread_mutex_lock, pthread_mutex_unlock};

// The first fields of glibc's `struct dl_find_object`.
struct object {
    unsigned long long flags;
    void *start, *end, *link_map, *unwind_table;
};

// The linker defines it.
extern char __GNU_EH_FRAME_HDR[];

// The unwinder asks glibc for the unwind table of an address. A static program has only one table.
int _dl_find_object(void *address, struct object *found) {
    (void)address;
    *found = (struct object){.unwind_table = __GNU_EH_FRAME_HDR};
    return 0;
}
