package servers

import "syscall"

// freeBytes returns the free space of a directory's file system, or 0 if it is unknown.
func freeBytes(dir string) uint64 {
	var fs syscall.Statfs_t
	if syscall.Statfs(dir, &fs) != nil {
		return 0
	}
	return fs.Bavail * uint64(fs.Bsize)
}
