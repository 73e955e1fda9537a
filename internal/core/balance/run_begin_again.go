package balance

import (
	"strings"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// A handler begins again with a save, which starts the next task.Life at once. Its attempt runs on until the worker
// answers, but belongs to the life before: it can't save, and its result only queues the task. So no lost or repeated
// message can begin a life twice.

// ErrBegunAgain is the error of State.Saver for such an attempt.
var ErrBegunAgain = task.StepErrorf(reason.StaleAssignment,
	"the task has begun again, so this attempt can't save: give the task back")

// BeginAgain starts the next life, and ends the use of v. The error is as for Save.
func (v Saver) BeginAgain(next *task.BeginAgain) error {
	s, e := v.s, v.e
	if err := v.admitPayload(len(next.Payload)); err != nil {
		return err
	}
	runJournal{s: s, e: e, attempt: e.attempt}.clear()
	run := e.task.Run()
	e.ledger().Clear(&run, next.Undelivered)
	e.runNotes().Add(run.Failures.Clear()...)
	e.runNotes().Add(task.PayloadNote(next.Payload))
	e.history.lifeAt = v.Position()
	firstPayload := int(e.size) - e.task.InputBytes()
	run.Rewinds++
	run.StepsOverlapped = false
	run.Place = task.RunPlace{}
	run.Traceparent = "" // a trace of years could not be shown
	run.Life = task.Life{
		Number: run.Life.Number + 1, After: e.attempt, Began: s.Clock.At(v.now), Mark: strings.Clone(next.Mark),
		PayloadBytes: int32(len(next.Payload)), Growth: int32(max(len(next.Payload)-firstPayload, 0)),
	}
	e.failed, e.lost, e.returned = 0, 0, 0
	s.setPagedRun(e, run, true)
	v.setSavedRun(e.task.Run())
	s.outlastWait(v.now, e, v.now)
	s.setTimer(e)
	return nil
}

// admitPayload returns an error unless the next life may have a payload of this size.
func (v Saver) admitPayload(size int) error {
	s, e, run := v.s, v.e, v.e.task.Run()
	room := s.opt.MaxInputBytes
	if a := e.task.After(); a != nil && !a.OmitResults {
		room -= a.Bytes
	}
	if size > max(room, 0) {
		return task.StepErrorf(reason.PayloadTooLarge, "the payload with which the task begins again has %d bytes; "+
			"at most %d are allowed: pass a reference, or raise --max-payload", size, max(room, 0))
	}
	more := size - int(run.Life.PayloadBytes) - run.Bytes
	if quota, over := s.Quotas.StepsExceed(e.task.Owner, more); over && more > 0 {
		return s.admission.ownerFull("bytes in tasks without an outcome of principal ", e.task.Owner, quota)
	}
	return nil
}

// storedLife returns the task.Life.Number that is on disk. Children must not end before that.
func (e *entry) storedLife() int32 {
	q := e.queuedRunNotes()
	return e.task.Run().Life.Number - int32(btoi(q != nil && !q.Written(e.history.lifeAt)))
}

// ofEarlierLife reports whether the task has begun again in this attempt or a later one.
func (e *entry) ofEarlierLife(attempt int) bool {
	return e.inRun() && attempt <= int(e.task.Durable.Run.Life.After)
}

// begunAgain is the message of an attempt in which the handler has begun again.
const begunAgain = "its handler has begun again"

// continueAtOnce ends an attempt like a sleep that is over.
func (s *State) continueAtOnce(now time.Time, e *entry, token uint64, why string) {
	e.ended(s.Clock.At(now), token, &task.Failure{Reason: task.ReasonSuspended, Message: why, Retry: true})
	e.lossesSinceFailure, e.keepsPlace = 0, false
	s.waitFor(e, task.WaitSleep, now)
	s.waitIsUp(now, e)
}
