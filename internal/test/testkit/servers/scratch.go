package servers

import (
	"flag"
	"os"
)

// memoryFS is the file system in memory that Linux offers to all users.
const memoryFS = "/dev/shm"

// scratchDir creates a directory for a server's data. For tests it is in memory, if there is
// room: each database is 300 files, and on a disk copying them costs more than most tests do.
func scratchDir(pattern string) (string, error) {
	if onlyTests() && freeBytes(memoryFS) >= 4<<30 {
		if dir, err := os.MkdirTemp(memoryFS, pattern); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp("", pattern)
}

// onlyTests reports whether this process runs tests and no benchmarks. Benchmarks and the demo
// need servers as users run them.
func onlyTests() bool {
	bench := flag.Lookup("test.bench")
	return bench != nil && bench.Value.String() == ""
}
