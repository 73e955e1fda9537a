package file

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// directFile is written past the page cache, which saves a copy and the kernel's work for each
// page. It must still be synced.
type directFile struct {
	vfs.File
	flags int // before O_DIRECT was set
}

// direct turns on direct I/O for f if its file system allows that.
func direct(f vfs.File) vfs.File {
	if f.Fd() == vfs.InvalidFd {
		return f
	}
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags|unix.O_DIRECT)
	}
	if err != nil {
		return f
	}
	return directFile{f, flags}
}

// WriteAt returns to the page cache if the disk demands a larger alignment.
func (f directFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	if !errors.Is(err, unix.EINVAL) {
		return n, err
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, f.flags); err != nil {
		return n, err
	}
	return f.File.WriteAt(p, offset)
}
