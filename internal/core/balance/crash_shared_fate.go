package balance

import (
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A handler that runs inside a balancer's process can crash that balancer; see Options.SharedFate. A task that was
// running during several crashes is a suspect. It gets a trial: it runs for a while with no other suspect beside it.
// crash_suspects.go does the same for crashes of separate workers. The differences here are:
//
//   - A balancer's crash counts against the tasks that its workers ran, unless the workers were shutting down.
//   - The balancer's memory is lost too, so only the task's stored record has the count of crashes. A crash adds one,
//     and a trial without a crash subtracts two. See also crash_lifetime.go.
//   - The whole process has one trial at a time, whichever worker runs the task and whichever balancer owns it.
//   - Processes are killed more often than workers. So it takes more crashes to make a suspect, and at first a suspect
//     is delayed only briefly; see crash_isolation.go.

const (
	// lossesOfASuspect is how many workers must die while running a task before the task is suspected of killing them.
	lossesOfASuspect = 2
	// crashesOfASuspect is how many balancer processes must die while running a task before the task is suspected of
	// crashing them.
	crashesOfASuspect = 3
	// peerTrialMargin is how much longer a suspect (a task that may have caused crashes) must run to count as harmless,
	// if it runs in a different balancer's process. This balancer needs the time to notice a crash of that process.
	peerTrialMargin = 30 * time.Second
	// refusedSuspectPause is how long this balancer keeps a task out of its queue, if the task is suspected of causing
	// crashes and a different balancer has refused to run it. Without the pause, the task would block the tasks behind
	// it.
	refusedSuspectPause = time.Second
)

// Process tracks the workers that run inside the balancer's process. Tasks that are suspected of causing crashes are
// tested on these workers one at a time, so that a further crash points to a single task. Process tracks workers only
// if Options.SharedFate is set.
type Process struct {
	core     *State
	sessions []*Session
	trials   int // how many of the workers are testing a task that is suspected of causing crashes
}

// OnTrial reports whether a worker of this process is testing a task that is suspected of causing crashes.
func (pr *Process) OnTrial() bool { return pr.trials > 0 }

// Draining reports whether a worker of this process is draining. The process may then be killed at any moment.
func (pr *Process) Draining() bool {
	return slices.ContainsFunc(pr.sessions, func(ses *Session) bool { return ses.draining })
}

// Handlers returns how many tasks are currently assigned to the workers inside this process.
func (pr *Process) Handlers() (n int) {
	for _, ses := range pr.sessions {
		n += ses.Occupied()
	}
	return n
}

// SetPeerDraining records whether the other balancer that ses represents has a worker that is shutting down. If so, the
// death of that balancer's process is expected, and is not blamed on the tasks that run there.
func (pr *Process) SetPeerDraining(ses *Session, draining bool) {
	if ses.peerDraining != draining {
		ses.peerDraining = draining
		pr.storeExcuses(ses)
	}
}

// excusesTasks reports whether the session's worker runs inside a balancer's process, and is shutting down. If that
// process dies now, its tasks are not suspected of having crashed it.
func (ses *Session) excusesTasks() bool { return ses.SharedFate && (ses.draining || ses.peerDraining) }

// storeExcuses records in each task that runs on ses whether its worker is shutting down. Call it whenever that
// changes. It applies to a worker inside a balancer's process, where a kill ends both. After a kill during a shutdown,
// the next balancer reads the records, and does not count a crash against these tasks; see entry.storedDue.
func (pr *Process) storeExcuses(ses *Session) {
	if !ses.SharedFate {
		return
	}
	for _, a := range ses.assignments {
		if a.entry != nil && a.entry.current == a {
			pr.core.Writes.touch(a.entry)
		}
	}
}

// join adds a new session if its worker runs in this process. Call it before the session becomes eligible for tasks.
func (pr *Process) join(ses *Session) {
	if pr.core.opt.SharedFate && !ses.remote() {
		ses.process, ses.SharedFate = pr, true
		pr.sessions = append(pr.sessions, ses)
	}
}

func (pr *Process) leave(ses *Session) {
	if ses.process == nil {
		return
	}
	ses.process = nil
	pr.sessions = slices.DeleteFunc(pr.sessions, func(other *Session) bool { return other == ses })
	pr.trialsChanged()
}

// trialsChanged recounts the workers that are testing a task suspected of causing crashes, after such a test has begun
// or ended. The workers of this process accept a further suspected task only while the count is 0.
func (pr *Process) trialsChanged() {
	was := pr.OnTrial()
	pr.trials = 0
	for _, ses := range pr.sessions {
		pr.trials += btoi(ses.trial != nil)
	}
	if pr.OnTrial() == was {
		return
	}
	for _, ses := range pr.sessions {
		ses.updateRings()
		for i := 0; was && i < len(ses.offers); i++ {
			pr.core.pending.reopen(ses.offers[i].fn)
		}
	}
}

// takesSuspects reports whether the worker may start a suspect: a task that may have caused crashes. A worker tests one
// suspect at a time. The workers inside one balancer's process share that limit of one.
func (ses *Session) takesSuspects() bool {
	return ses.trial == nil && (ses.process == nil || !ses.process.OnTrial())
}

// SubmitSuspect starts a task that a different balancer has handed over as a suspect: the task may have caused crashes.
// For the duration `trial`, no other suspect starts in this process. SubmitSuspect returns ErrNoFreeSlot if this
// process is already testing a suspect. Otherwise it works like Bidding.SubmitReserved.
func (pr *Process) SubmitSuspect(now time.Time, t *task.Task, from Bidder, trial time.Duration) (Ref, error) {
	if pr.OnTrial() {
		return Ref{}, ErrNoFreeSlot
	}
	ref, err := pr.core.Bidding.SubmitReserved(now, t, from)
	if err != nil {
		return ref, err
	}
	if e := pr.core.tasks.get(ref); e != nil && e.current != nil {
		e.lossesSinceFailure, e.ensureHistory().trialTime = lossesOfASuspect, trial
		e.current.trial = true
		e.current.session.setTrial(e.current)
		pr.core.setTimer(e)
	}
	return ref, nil
}

// trialTime returns how long the task e, which is suspected of causing crashes, runs on this worker before the next
// suspected task may start there.
func (ses *Session) trialTime(e *entry) time.Duration {
	if e.history.brief {
		return min(ses.fullTrialTime(e), briefIsolation)
	}
	return ses.fullTrialTime(e)
}

// fullTrialTime returns how long a task that is suspected of causing crashes must run on this worker, without a crash,
// to count as harmless.
func (ses *Session) fullTrialTime(e *entry) time.Duration {
	if ses.isSharedPeer() {
		return e.history.trialTime + peerTrialMargin
	}
	return e.history.trialTime
}

// isSharedPeer reports whether the session stands for workers in the process of another balancer.
func (ses *Session) isSharedPeer() bool { return ses.SharedFate && ses.remote() }

// mayHaveEndedPeer reports whether this attempt may have crashed the peer (another balancer) to which it was sent. A
// suspect (a task that may have caused earlier crashes) is blamed only if the peer has confirmed the task's start.
// Without that confirmation, the suspect probably never ran: the peer was dead already, or refused the task because it
// was testing a different suspect.
func (a *assignment) mayHaveEndedPeer() bool {
	confirmed := a.extra != nil && a.extra.progress.WorkerID != ""
	return a.session.isSharedPeer() && !a.session.peerDraining && (!a.trial || confirmed)
}

// blame counts the crash of a process against a task that was running in it. The task fails if it has reached its limit
// of crashes. Otherwise it returns to its old position in the queue after a backoff. The caller must already have ended
// the attempt.
func (pr *Process) blame(now time.Time, e *entry, p *pastAttempt) {
	s := pr.core
	e.lost++
	e.keepsPlace = true
	p.counted, p.blamed = true, true
	lived := e.lastLifetime()
	if !p.began.IsZero() {
		lived = p.endAtSilentPeer().Sub(p.began)
	}
	pr.suspect(now, e, lived)
	s.Writes.touch(e)
	if int(e.lost) < s.maxLost(e) {
		s.waitFor(e, task.WaitBackoff, now.Add(s.reassignAfter(int(e.lost))))
		return
	}
	s.finish(now, e, task.Outcome{
		State: task.Failed, Attempt: p.attempt, WorkerID: p.worker,
		Failure: &task.Failure{
			Reason:  task.ReasonWorkerLost,
			Message: fmt.Sprintf("%d processes were lost while they ran it; not tried again", e.lost),
		},
	}, task.CancelSuperseded)
}

// suspect decides, from the number of crashes during a task's attempts, whether to suspect the task of causing them. It
// also sets how long the task must run to count as harmless, based on `lived`, the duration of its last attempt.
func (pr *Process) suspect(now time.Time, e *entry, lived time.Duration) {
	e.lossesSinceFailure = e.suspiciousCrashes()
	h := e.ensureHistory()
	h.suspicion = suspicion{brief: 2*int(e.lost) < pr.core.maxLost(e)}
	h.trialTime, h.lossSeen = trialAfter(lived), now
}

// suspiciousCrashes converts the task's count of process crashes into a value for e.lossesSinceFailure. The balancer
// suspects a task once that field reaches 2. That threshold suits lost workers, but a task should become a suspect only
// at its third process crash. So suspiciousCrashes returns 1 for 2 crashes, and any other count unchanged.
func (e *entry) suspiciousCrashes() int32 {
	if e.lost < crashesOfASuspect {
		return min(e.lost, lossesOfASuspect-1)
	}
	return e.lost
}

// acquit lowers a task's count of crashes by two, after the task has run for its whole trial (test period) without a
// crash. A harmful task can pass a trial too, if the time that it takes to crash the process varies. If acquit reset
// the count to 0, such a task might never reach its limit of crashes, and would be retried forever.
func (pr *Process) acquit(e *entry) {
	ses := e.current.session
	cutShort := ses.trialTime(e) < ses.fullTrialTime(e)
	if !ses.SharedFate || cutShort {
		return
	}
	e.lost = max(0, e.lost-lossesOfASuspect)
	e.lossesSinceFailure = min(e.lossesSinceFailure, e.suspiciousCrashes())
	pr.core.Writes.touch(e)
}

// restore decides whether a task that was loaded from the store is still suspected of causing crashes. A task can
// remain a suspect only if its last attempt ended with the loss of a worker or balancer. Call restore before the task
// enters a queue.
func (pr *Process) restore(now time.Time, e *entry) {
	if !pr.core.opt.SharedFate || e.lost == 0 {
		return
	}
	f := e.lastEnded().Failure
	if f != nil && (f.Reason == task.ReasonWorkerLost || f.Reason == task.ReasonPeerLost) {
		pr.suspect(now, e, e.lastLifetime())
	}
}
