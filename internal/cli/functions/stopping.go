package functions

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"reparto/gen/reason"
	"reparto/worker"
)

// signalSpread is how much later than a command its worker may get the signal of a service
// manager that signals every process.
const signalSpread = time.Second

// stopError is the failure of a command after another program has asked it to stop.
type stopError struct{ error }

// asksToStop reports whether a command ended by a signal that asks a process to stop. A shell
// reports such an end of its child with the status 128 plus the signal's number.
func asksToStop(w syscall.WaitStatus) bool {
	s := syscall.Signal(w.ExitStatus() - 128)
	if w.Signaled() {
		s = w.Signal()
	}
	return s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGHUP
}

// stoppedWithWorker reports whether err is the failure of a command that was stopped together
// with its worker. It may wait for signalSpread.
func (o ExecOptions) stoppedWithWorker(ctx context.Context, err error) bool {
	_, stopped := errors.AsType[stopError](err)
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		w, known := e.Sys().(syscall.WaitStatus)
		stopped = known && asksToStop(w)
	}
	if !stopped || o.Stopping == nil {
		return false
	}
	select {
	case <-o.Stopping:
		return true
	case <-time.After(signalSpread):
	case <-ctx.Done():
	}
	return false
}

// giveBack returns the task to the balancer, which does not count that as a failed attempt.
func giveBack(err error) error {
	return worker.Retry(worker.Fail(string(reason.Cancelled), fmt.Errorf("the command was stopped together with its worker: %w", err)), 0)
}
