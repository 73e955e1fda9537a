package record

import (
	"time"
	"unicode/utf8"

	"reparto/internal/core/task"
)

// unknownFunction stands for the function of a task if that can't be read.
const unknownFunction = "unknown"

// unknownRetention keeps a damaged task in sight until its store deletes it.
const unknownRetention = 24 * time.Hour

// Salvage replaces a record that Decoder.Record has found damaged by one that can be listed, failed
// and deleted. It keeps only what identifies the task, as far as that was decoded. state is the one in
// which the store has the task; None if it knows only that the task is unfinished.
func Salvage(r *task.Record, state task.State, damage error) {
	if state == task.None {
		state = task.Queued
		if r.State == task.Scheduled || r.State == task.Running {
			state = r.State
		}
	}
	rest := task.Record{
		Task:  task.Task{ID: r.ID, Function: r.Function, Owner: r.Owner, MaxAttempts: 1, Durable: &task.Durable{}},
		State: state, Seq: r.Seq, Enqueued: plausible(r.Enqueued),
	}
	rest.HasOutput = true // whatever notes it has are deleted with it
	if task.CheckFunctionName(rest.Function) != nil {
		rest.Function = unknownFunction
	}
	if !utf8.ValidString(rest.Owner) {
		rest.Owner = ""
	}
	if state.Terminal() {
		rest.Finished, rest.ForgetAt = plausible(r.Finished), time.Now().Add(unknownRetention)
	}
	rest.LoseOutcome(damage)
	*r = rest
}

// plausible returns zero for a time that was decoded beyond the end of a value.
func plausible(t time.Time) time.Time {
	if t.Unix() <= 0 {
		return time.Time{}
	}
	return t
}
