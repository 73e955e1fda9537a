//go:build unix

package main

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
)

const programName = "reparto"

// A signal for the death of the parent is a setting of the first thread, so only an exec from that thread keeps it.
func init() { runtime.LockOSThread() }

// become replaces this process by the program, which so gets each signal exactly once. It returns only an error.
func become(program string, args []string) (int, error) {
	return 0, fmt.Errorf("start %s: %w", program, syscall.Exec(program, args, os.Environ()))
}
