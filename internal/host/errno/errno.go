// Package errno recognizes the errors of sockets and pipes on every system. On Windows, constants such as
// syscall.ECONNRESET compile, but no call returns them.
package errno

import (
	"errors"
	"slices"
	"syscall"
)

// Is reports whether err wraps the error of Unix, or what this system returns in its place.
func Is(err error, unix syscall.Errno) bool {
	return slices.ContainsFunc(Forms(unix), func(form syscall.Errno) bool { return errors.Is(err, form) })
}

// Forms returns the error of Unix, and the errors that this system returns in its place.
func Forms(unix syscall.Errno) []syscall.Errno {
	return append([]syscall.Errno{unix}, native[unix]...)
}
