/* What mimalloc needs of a header of macOS that Zig lacks. */
enum { kCCSuccess = 0 };
