package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// A task that has run during several crashes of a process is a suspect. It gets a trial: it runs apart from other
// suspects, for longer than it ran before the last crash. So the balancer that loads the task after a crash must know
// how long the task had run, without the downtime. A process can't store the time of its own crash. Instead, the
// balancer uses the timestamp Due in the stored record of a running task as a heartbeat:
//
//   - The heartbeat begins once the task is one crash away from being a suspect. Due is then the time of the next
//     planned write. If that write is missing, the process had died by Due. The writes become rarer as the attempt
//     ages.
//   - One value is special: a Due equal to the task's deadline (see task.Record.NeverDue) means that the worker was
//     draining (shutting down). The end of the process was then expected, and does not count against the task.
//
// For example, a task has run during two crashes, and starts again at second 0:
//
//  1. The balancer stores Due = 1 s. At 1 s it stores 2 s, and so on. Each write adds a quarter of the attempt's age,
//     but at least a second. So the write at 5 s stores Due = 6.25 s.
//  2. The process crashes at 5.5 s, and stays down for an hour.
//  3. The next balancer reads Due, and records that the attempt ended at 6.25 s.
//  4. trialAfter adds about half, so the trial lasts about 9.5 s. Had the hour counted, trialAfter would have returned
//     90 minutes.

// lifetimeStep is the minimum interval at which a balancer records in the store that a task is still running. It is
// also the interval at which a balancer reports on the tasks that it runs for other balancers.
const lifetimeStep = time.Second

// nearlySuspect reports whether e is a durable task that, after one more crash of its process, would be suspected of
// causing the crashes.
func (e *entry) nearlySuspect() bool { return e.d != nil && e.lost >= crashesOfASuspect-1 }

// storesLifetime reports whether the balancer regularly records in the store that the attempt of e still runs. The next
// such write is at e.due.
func (e *entry) storesLifetime() bool {
	return e.nearlySuspect() && e.current != nil && e.current.session.SharedFate
}

// extendLifetime records that the attempt of e still runs: it moves e.due ahead, and adds e to the next write. The
// caller must set the task's timer.
func (pr *Process) extendLifetime(now time.Time, e *entry) {
	e.due = now.Add(max(lifetimeStep, now.Sub(e.current.started())/4))
	pr.core.Writes.touch(e)
}

// restoreAttempt works out what a crash of the process means for a task that is loaded from the store. p is the attempt
// that was running when the task's record r was last written. From the timestamp r.Due, restoreAttempt sets two fields
// of p: whether the task may be blamed for the crash, and the latest possible time of the crash.
func (pr *Process) restoreAttempt(e *entry, r *task.Record, p *pastAttempt) {
	if !pr.core.opt.SharedFate {
		return
	}
	p.notBlamed = r.NeverDue()
	// During an attempt, a balancer keeps advancing r.Due as a heartbeat, so Due tells roughly when the process died.
	// Trust Due only if it is after the attempt's start: a record written by release 0.7.0 has no such heartbeat.
	hasLifetime := e.nearlySuspect() && r.Due.After(r.LastAttempt().Started)
	if hasLifetime && !p.notBlamed {
		p.lossNoticed = e.due
	}
}

// endOfRestored returns the latest time at which the attempt p can have ended. Use it for an attempt that
// was loaded from the store, and whose worker has not reconnected.
func (p *pastAttempt) endOfRestored(now time.Time) time.Time { return clock.Sooner(now, p.lossNoticed) }

// endAtSilentPeer returns the latest time at which the attempt p can have ended. Use it for an attempt that
// ran in the process of a peer (another balancer), after that peer has stopped sending reports.
func (p *pastAttempt) endAtSilentPeer() time.Time {
	return clock.Sooner(p.lossNoticed, clock.Later(p.began, p.lastHeard).Add(lifetimeStep))
}

// lastEnded returns the latest stored attempt that has ended; zero if there is none.
func (e *entry) lastEnded() task.Attempt {
	if e.d != nil {
		for _, a := range slices.Backward(e.d.attempts) {
			if !a.Ended.IsZero() {
				return a
			}
		}
	}
	return task.Attempt{}
}

// lastLifetime returns an upper bound of how long the task's latest ended attempt ran.
func (e *entry) lastLifetime() time.Duration {
	a := e.lastEnded()
	return max(0, a.Ended.Sub(a.Started))
}
