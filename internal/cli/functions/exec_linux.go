package functions

import "syscall"

// dieWithParent makes the kernel kill the shell if the worker is killed by SIGKILL and
// can't do it itself. The setting is tied to the thread that starts the shell. That
// thread does not end early, because the runtime only ends threads of locked
// goroutines, and none is locked here.
func dieWithParent(a *syscall.SysProcAttr) { a.Pdeathsig = syscall.SIGKILL }
