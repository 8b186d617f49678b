/*
 * Loads and unloads plugin.c, which runs the case. The library is loaded with the plugin.
 *
 *     loader CASE CONNECT_STRING PLUGIN
 */
#include <dlfcn.h>
#include <stdio.h>

int main(int argc, char **argv) {
    static int has_ended;
    void *plugin = dlopen(argv[argc - 1], RTLD_NOW);
    void (*run_plugin)(int *) = plugin ? dlsym(plugin, "run_plugin") : NULL;
    if (!run_plugin) {
        puts(dlerror());
        return 3;
    }
    run_plugin(&has_ended);
    dlclose(plugin);
    if (!has_ended) puts("dlclose has not run the destructor");
    return has_ended ? 0 : 3;
}
