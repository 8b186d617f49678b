// GCC's unwinder asks glibc for the unwind table of an address, and musl lacks that function.
// A static program has only one table. Without it, every panic would abort the process.

// The first fields of glibc's `struct dl_find_object`.
struct object {
    unsigned long long flags;
    void *start, *end, *link_map, *unwind_table;
};

// The linker defines it.
extern char __GNU_EH_FRAME_HDR[];

int _dl_find_object(void *address, struct object *found) {
    (void)address;
    *found = (struct object){.unwind_table = __GNU_EH_FRAME_HDR};
    return 0;
}
