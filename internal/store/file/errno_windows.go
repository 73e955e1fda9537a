package file

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// The errors for a full disk or quota, and for a lock that another process holds. ENOSPC comes
// from this package, and EAGAIN from a file system in memory. Pebble locks a file by opening it without sharing.
var (
	fullErrors = []error{syscall.ENOSPC, windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED}
	lockErrors = []error{syscall.EAGAIN, windows.ERROR_SHARING_VIOLATION}
)
