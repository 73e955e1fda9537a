//go:build unix

package file

import "syscall"

// The errors for a full disk or quota, and for a lock that another process holds.
var (
	fullErrors = []error{syscall.ENOSPC, syscall.EDQUOT}
	lockErrors = []error{syscall.EAGAIN}
)
