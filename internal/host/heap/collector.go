package heap

import (
	"os"
	"runtime/debug"
)

// LimitHeap sets the garbage collector's memory limit, unless the environment sets
// GOMEMLIMIT. It returns the limit in force, in bytes. Near the limit the collector runs
// more often, but allocations never fail.
func LimitHeap(bytes int) int {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(bytes))
	}
	return int(debug.SetMemoryLimit(-1))
}

// Live returns the bytes of heap and stacks that were in use at the last collection.
func Live() int {
	_, inUse, _ := readGC()
	return int(inUse)
}
