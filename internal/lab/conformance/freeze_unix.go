//go:build unix

package conformance

import "syscall"

// freeze suspends the driver's process, or lets it continue.
func (x *scene) freeze(frozen bool) {
	s := syscall.SIGCONT
	if frozen {
		s = syscall.SIGSTOP
	}
	x.note("signal", s)
	x.ok(x.driver.process.Signal(s))
}
