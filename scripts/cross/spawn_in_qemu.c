// The tour and some tests start their own program again. The kernel cannot run a program for aarch64,
// unless root has registered qemu with it. So the linker puts this function in place of posix_spawnp.

#include <elf.h>
#include <fcntl.h>
#include <spawn.h>
#include <string.h>
#include <unistd.h>

__typeof__(posix_spawnp) __real_posix_spawnp;

static int is_for_aarch64(const char *program) {
    Elf64_Ehdr header;
    int file = open(program, O_RDONLY | O_CLOEXEC);
    if (file < 0) return 0;
    ssize_t length = read(file, &header, sizeof header);
    close(file);
    return length == sizeof header && memcmp(header.e_ident, ELFMAG, SELFMAG) == 0 &&
           header.e_machine == EM_AARCH64;
}

int __wrap_posix_spawnp(pid_t *pid, const char *program, const posix_spawn_file_actions_t *actions,
                        const posix_spawnattr_t *attributes, char *const arguments[],
                        char *const environment[]) {
    if (!is_for_aarch64(program)) {
        return __real_posix_spawnp(pid, program, actions, attributes, arguments, environment);
    }
    size_t count = 0;
    while (arguments[count]) count++;
    char *longer[count + 2];
    longer[0] = "qemu-aarch64";
    memcpy(longer + 1, arguments, (count + 1) * sizeof *arguments);
    return __real_posix_spawnp(pid, longer[0], actions, attributes, longer, environment);
}
