//go:build !linux

package file

import "github.com/cockroachdb/pebble/v2/vfs"

// direct returns f, since only Linux has direct I/O here.
func direct(f vfs.File) vfs.File { return f }
