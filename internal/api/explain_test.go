package api

import (
	"errors"
	"testing"
	"time"

	"reparto/internal/api/explain"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestExplain_EachCause_HasText(t *testing.T) {
	base := time.Date(2026, 1, 2, 3, 4, 5, 600, time.UTC)
	in := task.Task{ID: "a", Function: "sum"}
	record := func(s task.State, attempts ...task.Attempt) *task.Record {
		return &task.Record{Task: in, State: s, Due: base, Attempts: attempts}
	}
	end := func(s task.State, o task.Outcome) *task.Record {
		return &task.Record{Task: in, State: s, Finished: base, ForgetAt: base.Add(time.Hour), Outcome: o}
	}
	slept := end(task.Expired, task.Outcome{})
	slept.Attempts = []task.Attempt{{Failure: &task.Failure{Reason: task.ReasonSuspended}}}
	const kept = "; it is remembered until 2026-01-02T04:04:05Z."
	for want, x := range map[string]dispatch.Explanation{
		"It waits for a worker; it is the next of its queue. No connected worker offers the function sum.": {
			Record: record(task.Queued)},
		"It waits for a worker; about 7 tasks are before it. Connected workers that offer the function sum: 2. Their 8 slots are all in use.": {
			Record: record(task.Queued), Workers: 2, Slots: 8, Position: 7},
		"It waits for a worker; about 1 task is before it. Connected workers that offer the function sum: 1, with 1 of 1 slots free.": {
			Record: record(task.Queued), Workers: 1, Slots: 1, FreeSlots: 1, Position: 1},
		"It waits for a worker; 10000 tasks or more are before it. The function sum is paused. Connected workers that offer the function sum: 1, with 3 of 4 slots free.": {
			Record: record(task.Queued), Paused: true, Workers: 1, Slots: 4, FreeSlots: 3, Position: 10000},
		"It waits for a worker; it is the next of its queue. The store is unavailable, so no durable task is given out: no space left. No connected worker offers the function sum.": {
			Record: record(task.Queued), StoreDown: errors.New("no space left")},
		"It waits for a worker; it is the next of its queue. Connected workers that offer it and accept less than its 998 bytes: 2. " +
			"No connected worker accepts a payload of that size: " + task.RaiseWorkerLimit + ".": {
			Record: &task.Record{Task: in, State: task.Queued, Due: base, PayloadBytes: 998}, TooSmall: 2},
		"It is RUNNING. Balancer b holds it and has not answered, so no more is known. If that balancer is gone, another one adopts the task.": {
			Record: record(task.Running), Holder: "b"},
		"It waits for a worker; it is the next of its queue. Connected workers that offer the function sum: 1. Their 8 slots are all in use. " +
			"Slots held by stuck handlers, which have not returned although their attempts have ended: 8. Restart the worker if they never do.": {
			Record: record(task.Queued), Workers: 1, Slots: 8, StuckSlots: 8},
		"It is delayed until 2026-01-02T03:04:05Z. Connected workers that offer the function sum: 1, with 1 of 1 slots free.": {
			Record: record(task.Scheduled), Workers: 1, Slots: 1, FreeSlots: 1},
		"It waits until 2026-01-02T03:04:05Z, after attempt 1 failed with HANDLER_ERROR (KeyError). No connected worker offers the function sum.": {
			Record: record(task.Scheduled, task.Attempt{Number: 1, Failure: &task.Failure{Reason: "HANDLER_ERROR", ErrorType: "KeyError"}})},
		"It waits until 2026-01-02T03:04:05Z, after attempt 3 failed. No connected worker offers the function sum.": {
			Record: record(task.Scheduled, task.Attempt{Number: 2}, task.Attempt{Number: 3})},
		"It runs at worker w1, attempt 2, for 1m5s; the worker was last heard 1.2s ago.": {
			Record: record(task.Running), WorkerID: "w1", Attempt: 2, Running: 65*time.Second + 300*time.Millisecond, LastHeard: 1234 * time.Millisecond, Paused: true},
		"It runs at worker w1, attempt 1, for 12ms; the worker is not connected.": {
			Record: record(task.Running), WorkerID: "w1", Attempt: 1, Running: 12 * time.Millisecond, LastHeard: -1},
		"It was handed over to balancer b 1m5s ago, attempt 2.": {
			Record: record(task.Running), Node: "b", Attempt: 2, Running: 65 * time.Second, LastHeard: -1},
		"It was handed over to balancer b and runs at worker w1 there, attempt 2, for 1m5s.": {
			Record: record(task.Running), Node: "b", WorkerID: "w1", Attempt: 2, Running: 65 * time.Second, LastHeard: -1},
		"It is assigned to balancer b and not sent yet: the store has not recorded the attempt or read the payload.": {
			Record: record(task.Running), Node: "b", Attempt: 2, Unsent: true, LastHeard: -1},
		"It waits for a worker; it is the next of its queue. No connected worker offers the function sum. Workers at other balancers offer it; their free slots: 0.": {
			Record: record(task.Queued), Peers: 2},
		"It ran at worker w1, whose connection broke, or the balancer was restarted; the worker has until 2026-01-02T03:04:05Z to come back for it. The store is unavailable, so no durable task is given out: gone.": {
			Record: record(task.Running), WorkerID: "w1", Awaited: true, StoreDown: errors.New("gone"), LastHeard: -1},
		"It succeeded at 2026-01-02T03:04:05Z on attempt 1 by worker w1" + kept: {
			Record: end(task.Succeeded, task.Outcome{Attempt: 1, WorkerID: "w1"}), StoreDown: errors.New("gone")},
		"It failed at 2026-01-02T03:04:05Z on attempt 3 by worker w1: HANDLER_ERROR (boom)" + kept: {
			Record: end(task.Failed, task.Outcome{Attempt: 3, WorkerID: "w1", Failure: &task.Failure{Reason: "HANDLER_ERROR", Message: "boom"}})},
		"It failed at 2026-01-02T03:04:05Z on attempt 3: ATTEMPT_TIMEOUT" + kept: {
			Record: end(task.Failed, task.Outcome{Attempt: 3, Failure: &task.Failure{Reason: "ATTEMPT_TIMEOUT"}})},
		"It was cancelled at 2026-01-02T03:04:05Z: TASK_CANCELLED (the task was cancelled)" + kept: {
			Record: end(task.Cancelled, task.Outcome{})},
		"It expired at 2026-01-02T03:04:05Z: TASK_EXPIRED (the time limit passed while it waited to run)" + kept: {
			Record: end(task.Expired, task.Outcome{})},
		"It expired at 2026-01-02T03:04:05Z: TASK_EXPIRED (the time limit passed while it slept, or waited for a child or a signal)" + kept: {
			Record: slept},
		"It waits for a worker; it is the next of its queue. Its balancer is stopping, and starts no more tasks. Once its running ones have ended, the next balancer takes it over.": {
			Record: record(task.Queued), Stopping: true},
	} {
		if got := explain.State(&x, whyNot(x.Record)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
