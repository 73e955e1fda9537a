package storetest

import (
	"time"

	"reparto/internal/core/task"
)

// listChanged: a listing selects by the time at which a task has entered its state.
func listChanged(t T, b Backend) {
	changed := Epoch.Add(time.Minute)
	before, later := Epoch.Add(time.Second), Epoch.Add(time.Hour)
	attempt := func(started, ended time.Time) []task.Attempt {
		return []task.Attempt{
			{Number: 1, Token: 1, WorkerID: "w", Started: Epoch, Ended: Epoch},
			{Number: 2, Token: 2, WorkerID: "w", Started: started, Ended: ended},
		}
	}
	var changes []task.Change
	var all []string
	add := func(id string, state task.State, edit func(*task.Record)) {
		r := Small(id, state)
		edit(r)
		changes, all = append(changes, New(r)), append(all, id)
	}
	add("7-failed", task.Failed, func(r *task.Record) { r.Finished, r.Attempts = changed, attempt(before, before) })
	add("6-cancelled", task.Cancelled, func(r *task.Record) { r.Finished, r.Due = changed, later })
	add("5-running", task.Running, func(r *task.Record) { r.Due, r.Attempts = later, attempt(changed, time.Time{}) })
	add("4-due", task.Queued, func(r *task.Record) { r.Due, r.Attempts = changed, attempt(before, before) })
	add("3-given-back", task.Queued, func(r *task.Record) { r.Attempts = attempt(before, changed) })
	add("2-backoff", task.Scheduled, func(r *task.Record) { r.Due, r.Attempts = later, attempt(before, changed) })
	add("1-delayed", task.Scheduled, func(r *task.Record) { r.Due, r.Enqueued = later, changed })
	add("0-old", task.Queued, func(*task.Record) {})
	Write(t, b, changes...)

	for _, limit := range []int{1, 3, 100} {
		wantList(t, b, task.Query{ChangedBefore: Epoch, Limit: limit})
		wantList(t, b, task.Query{ChangedBefore: changed, Limit: limit}, "0-old")
		wantList(t, b, task.Query{ChangedBefore: changed, Worker: "w", Limit: limit})
		wantList(t, b, task.Query{ChangedBefore: changed.Add(1), Limit: limit}, all...)
		wantList(t, b, task.Query{ChangedBefore: changed.Add(1), State: task.Failed, Limit: limit}, "7-failed")
	}
}
