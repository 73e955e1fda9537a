package link

import (
	"encoding/binary"
	"slices"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func stepsToWire(steps []task.Step) (list []*linkpb.Step) {
	for i := range steps {
		s := &steps[i]
		list = append(list, &linkpb.Step{Name: s.Name, Kind: uint32(s.Kind), Value: s.Value, EndUs: s.WaitEnd()})
	}
	return list
}

func stepsFromWire(list []*linkpb.Step) (steps []task.Step) {
	for _, w := range list {
		steps = append(steps, task.Step{
			Name: w.Name, Kind: task.StepKind(w.Kind), Value: w.Value, Ended: endFromWire(w.GetEndUs()),
		})
	}
	return steps
}

// endFromWire is the reverse of task.EndMicros.
func endFromWire(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us)
}

func waitsToWire(waits []task.Suspend) (list []*linkpb.Suspend) {
	for _, w := range waits {
		for _, name := range w.Signals {
			list = append(list, &linkpb.Suspend{Signal: name})
		}
		if len(w.Signals) > 0 {
			continue
		}
		list = append(list, &linkpb.Suspend{
			Children:  w.Children,
			Any:       w.Any,
			SleepName: w.SleepName,
			SleepUs:   w.Sleep.Microseconds(),
			ErrorType: w.Error.Type, ErrorMessage: w.Error.Message,
		})
	}
	return list
}

func waitsFromWire(list []*linkpb.Suspend) (waits []task.Suspend) {
	for _, w := range list {
		waits = append(waits, task.Suspend{
			Children:  w.Children,
			Any:       w.Any,
			SleepName: w.SleepName,
			Sleep:     time.Duration(w.SleepUs) * time.Microsecond,
			Signals:   task.SignalNames(w.Signal, nil),
			Error:     task.TryError{Type: w.GetErrorType(), Message: w.GetErrorMessage()}.Clean(),
		})
	}
	return waits
}

// waitBytes returns about what waits add to a result. Its overhead keeps the entries of a message within
// the limits of package entries.
func waitBytes(waits []*linkpb.Suspend) (n int) {
	const overhead = 16
	for _, w := range waits {
		n += overhead + len(w.SleepName) + len(w.Signal) + len(w.GetErrorType()) + len(w.GetErrorMessage())
		for _, name := range w.Children {
			n += overhead + len(name)
		}
	}
	return n
}

// moreSavesToWire sets the fields of t that dispatch.MoreSaves has. more may be nil.
func moreSavesToWire(t *linkpb.Task, more *dispatch.MoreSaves) {
	t.Signals, t.NextPage, t.RunJournalOutdated = nil, nil, false
	t.RepeatFailed, t.RepeatSteps = false, nil
	if more == nil {
		return
	}
	t.NextPage, t.RunJournalOutdated = more.NextPage, more.JournalOutdated
	t.RepeatFailed, t.RepeatSteps = more.Repeat.All, more.Repeat.Steps
	for _, s := range more.Signals {
		t.Signals = append(t.Signals, &linkpb.Signal{Name: s.Name, SignalId: s.ID, Value: s.Value, TakenBy: s.By})
	}
}

// addMoreSaves is the reverse of moreSavesToWire, for a submission that has the rest of t.
func addMoreSaves(to *dispatch.ForeignSubmission, t *linkpb.Task) {
	receives := slices.ContainsFunc(to.Steps, func(s task.Step) bool { return s.Kind.TakesSignals() })
	to.Task.Paged = receives || len(t.NextPage) > 0
	repeat := task.Repeat{All: t.RepeatFailed, Steps: t.RepeatSteps}
	to.Task.ForeignRepeat = !repeat.IsZero()
	if !to.Task.Paged && !t.RunJournalOutdated && repeat.IsZero() {
		return
	}
	to.More = &dispatch.MoreSaves{NextPage: t.NextPage, JournalOutdated: t.RunJournalOutdated, Repeat: repeat}
	for _, s := range t.Signals {
		to.More.Signals = append(to.More.Signals, task.TakenSignal{Name: s.Name, ID: s.SignalId, Value: s.Value, By: s.TakenBy})
	}
	to.Task.ForeignInputs += int32(task.TakenBytes(to.More.Signals))
	t.Signals, t.NextPage, t.RepeatSteps = nil, nil, nil // l.reader keeps the message
}

func seedToWire(seed task.KeySeed) (high, low uint64) {
	return binary.BigEndian.Uint64(seed[:8]), binary.BigEndian.Uint64(seed[8:])
}

func seedFromWire(t *linkpb.Task) (seed task.KeySeed) {
	binary.BigEndian.PutUint64(seed[:8], t.GetKeySeedHigh())
	binary.BigEndian.PutUint64(seed[8:], t.GetKeySeedLow())
	return seed
}

// reportToWire accepts nil.
func reportToWire(r *task.StepReport) (failed []*linkpb.StepFailure, repeated []string) {
	if r == nil {
		return nil, nil
	}
	for _, f := range r.Failed {
		to := &linkpb.StepFailure{Name: f.Name, ErrorType: f.ErrorType, Message: f.Message, Tries: f.Tries}
		failed = append(failed, to)
	}
	return failed, r.Repeated
}
