package balancer

// In a build with cgo, the store takes its tables and its cache from malloc. By default glibc gives each thread an
// arena of its own, and once it has freed a table, it serves further ones from these arenas too. Each arena keeps
// what was freed in it, and goroutines change threads, so the process would hold several times --store-memory.
//
// The settings are made in a constructor, because Go's runtime starts threads before any Go code runs. Other C
// libraries have no such arenas. A build without cgo leaves this file out.

/*
#include <stdlib.h>

#ifdef __GLIBC__
#include <malloc.h>

__attribute__((constructor)) static void limit_malloc(void) {
	mallopt(M_ARENA_MAX, 1);
	// This is the default, but a value that was set no longer grows. So a freed table returns to the system.
	mallopt(M_MMAP_THRESHOLD, 128 * 1024);
}
#endif
*/
import "C"
