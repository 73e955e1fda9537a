//go:build unix && !linux

package functions

import "syscall"

// dieWithParent does nothing, because only Linux has this feature.
func dieWithParent(*syscall.SysProcAttr) {}
