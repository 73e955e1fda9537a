package worker

import (
	"time"

	"reparto/worker/internal/failure"
)

// signalSpread is how much later than a handler's program the worker may get the signal of a
// service manager that signals every process.
const signalSpread = time.Second

// stoppedWithWorker reports whether a handler failed because its program got the signal that also
// stops the worker. It may wait for signalSpread.
func (p *pool) stoppedWithWorker(j *job, e *failure.Error) bool {
	if e.Reason == reasonCancelled || j.Err() != nil || !failure.AskedToStop(e.Err) {
		return false
	}
	select {
	case <-p.stopping:
		return true
	case <-time.After(signalSpread):
	case <-j.Done():
	}
	return false
}
