package textport

import (
	"errors"
	"time"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/border/textport/traffic"
)

// ErrorLine returns the data of the RESULT line with which a text client learns of an error.
func ErrorLine(err error) string { return errorPrefix + errorText(err) }

// recording returns a function that calls done, and records the task if a worker has answered it.
func (a *Adapter) recording(t client.Task, done func(client.Outcome, error)) func(client.Outcome, error) {
	e := traffic.Entry{Time: time.Now(), Function: t.Function, Payload: string(t.Payload)}
	return func(out client.Outcome, err error) {
		defer done(out, err) // last, since the recorder may be closed afterwards
		e.Seconds, e.Time = time.Since(e.Time).Seconds(), e.Time.UTC()
		if failed, ok := errors.AsType[*client.TaskError](err); ok && fromWorker(reason.Reason(failed.Reason)) {
			e.Result = ErrorLine(err)
			a.recorder.Record(e)
		} else if result, unfit := oneLine(out.Result); err == nil && unfit == nil {
			e.Result = string(result)
			a.recorder.Record(e)
		}
	}
}

// fromWorker reports whether a failure is a worker's answer to the payload.
func fromWorker(why reason.Reason) bool {
	return !tooLarge(why) && why != reason.WorkerLost && why != reason.PeerLost && why != reason.AttemptTimeout && why != reason.Cancelled
}
