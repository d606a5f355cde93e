/* What mimalloc needs of a header of macOS that Zig lacks. */
#include <stddef.h>

int CCRandomGenerateBytes(void *bytes, size_t count);
