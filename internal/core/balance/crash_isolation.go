package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// This file helps to find the task that keeps crashing a process, so that the other tasks in that process can finish. A
// task that has run during three crashes is a suspect. A process tests one suspect at a time, by running it for a
// while: that is the suspect's trial. The other suspects are isolated: they stay queued, even if slots are free.
//
// Most suspects are innocent, so at first they wait only for 20 s (briefIsolation), and then start together. But if the
// culprit needs more than 20 s to crash the process, all suspects are running again by then, and all get the blame.
// Each crash counts as a loss for every running task, and a task fails when its losses reach a limit. So once a task
// has reached half of that limit, it waits for its own trial, however long that takes.
//
// For example, the long tasks A, B and C run in one process, and C crashes the process 45 s after each start. The
// limit, Options.MaxLostDurable, is 10.
//
//  1. After crashes 1 and 2, all three tasks start again together.
//  2. After crash 3, all are suspects. A starts, and B and C are isolated. They start 20 s after the balancer has
//     noticed the crash. The same happens after crash 4.
//  3. After crash 5, the isolation has no time limit. A starts, and runs one and a half times as long as its lost
//     attempt. A has then passed its trial: it runs on, and its count of losses falls from 5 to 3. B follows, then C.
//  4. C crashes the process during each of its trials, so its count never falls. C fails when the count reaches 10.

// briefIsolation is the longest wait for a suspect (a task that may have crashed its process) that has used up less
// than half of its allowed crashes. Suspects wait because they start one at a time, to find the culprit. The wait
// counts from when the balancer noticed the last crash.
//
// briefIsolation also limits the trial of such a suspect: the time for which it runs while the other suspects wait.
// With longer trials, the culprit would start later, and innocent tasks would run longer before the next crash. That
// would slow the search down, because a task proves itself harmless only by running longer than it did before the last
// crash.
const briefIsolation = 20 * time.Second

// isolationEnd returns when a queued task that is suspected of crashes may start like an ordinary task. It returns zero
// if the task is no suspect, or if its wait has no time limit.
func (e *entry) isolationEnd() time.Time {
	if !e.suspect() || !e.history.brief {
		return time.Time{}
	}
	return e.history.lossSeen.Add(briefIsolation)
}

// isolationIsOver reports whether a queued task that is suspected of causing crashes has waited long enough, and may
// now start like an ordinary task.
func (e *entry) isolationIsOver(now time.Time) bool {
	end := e.isolationEnd()
	return !end.IsZero() && !end.After(now)
}

// endIsolation stops suspecting a queued task of causing crashes, so that it may start like an ordinary task. The task
// keeps its position in the queue, and its count of crashes (e.lost).
func (pr *Process) endIsolation(now time.Time, e *entry) {
	// Suspected tasks wait in separate queues. So waitFor must take the task out of its queue while the task is still
	// suspected. Lowering lossesSinceFailure then ends the suspicion.
	pr.core.waitFor(e, task.WaitBackoff, now)
	e.lossesSinceFailure, e.keepsPlace = lossesOfASuspect-1, true
}

// Isolated returns the sorted names of the functions that have an isolated task. Such a task waits beside a free slot,
// because tasks that are suspected of crashes start one at a time. The call's cost grows with the number of workers.
func (pr *Process) Isolated(now time.Time) []string {
	var names []string
	for _, ses := range pr.core.sessions.all {
		if ses == nil {
			continue
		}
		if now.Sub(ses.refusedSuspect.at) <= 2*refusedSuspectPause {
			names = append(names, ses.refusedSuspect.function)
		}
		if ses.takesSuspects() || !ses.available {
			continue
		}
		for _, o := range ses.offers {
			if !o.fn.paused && o.fn.queue.head(suspectQueues, 0) != nil {
				names = append(names, o.fn.name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// refusedSuspect lets Process.Isolated report a suspect (a task that may have caused crashes) that waits to run at a
// peer (another balancer). A peer tests one suspect at a time, and refuses further suspects meanwhile. This balancer
// learns that the peer is busy only from such a refusal. So it records the time of the peer's latest refusal, and the
// function of the refused task.
type refusedSuspect struct {
	function string
	at       time.Time
}
