package failure

import (
	"errors"
	"os/exec"
	"syscall"
)

// AskedToStop reports whether err is that of a program that ended by a signal that asks a process
// to stop. A shell reports such an end of its child with the status 128 plus the signal's number.
func AskedToStop(err error) bool {
	e, ok := errors.AsType[*exec.ExitError](err)
	if !ok || e == nil || e.ProcessState == nil {
		return false
	}
	w, known := e.Sys().(syscall.WaitStatus)
	s := syscall.Signal(w.ExitStatus() - 128)
	if w.Signaled() {
		s = w.Signal()
	}
	return known && (s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGHUP)
}
