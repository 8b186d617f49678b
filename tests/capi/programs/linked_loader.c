/* The same as loader.c, but the library is loaded with the program. */
#include <zookeeper/zookeeper.h>

#include "loader.c"

const char *(*needs_the_library)(int) = zerror;
