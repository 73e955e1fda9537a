package file

import "syscall"

// isFull knows ERROR_HANDLE_DISK_FULL, ERROR_DISK_FULL and ERROR_DISK_QUOTA_EXCEEDED.
func isFull(code syscall.Errno) bool { return code == 39 || code == 112 || code == 1295 }
