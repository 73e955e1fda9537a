package balance

import (
	"bytes"
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// observe compares the effects of each fact with the model.
func (b *model) observe(s *State) {
	b.checkHealth(s)
	for _, e := range s.Take() {
		switch e.Kind {
		case Assign:
			b.checkAssign(&e)
		case CancelAssignment:
			at := slotKey{e.Session, e.Token}
			if reason, ok := b.wantCancels[at]; !ok || reason != e.Reason {
				b.fail("%s got a cancellation of %s (%s), want %q", e.Session.WorkerID, e.TaskID, e.Reason, reason)
			}
			delete(b.wantCancels, at)
		case Finish:
			b.checkFinish(&e)
		case Replaced:
			if e.Session != b.wantReplaced {
				b.fail("the session of %s was replaced", e.Session.WorkerID)
			}
			b.wantReplaced = nil
		default:
			b.fail("effect of kind %d", e.Kind)
		}
	}
	for ref, o := range b.wantOutcomes {
		b.fail("task %v has no outcome, want %v", ref, o)
	}
	for at, reason := range b.wantCancels {
		b.fail("%s got no cancellation of %x (%s)", at.ses.WorkerID, at.token, reason)
	}
	if b.wantReplaced != nil {
		b.fail("%s got no Replaced effect", b.wantReplaced.WorkerID)
	}
	b.facts++
	b.checkFairness()
	b.checkTotals(s)
	b.checkNextDeadline(s)
	if err := s.Check(); err != nil {
		b.fail("Check: %v", err)
	}
}

// checkAssign verifies that the task was at the head of its queue, that the session may
// get it, and that the token is new.
func (b *model) checkAssign(e *Effect) {
	p, j := b.session(e.Session), b.ids[e.TaskID]
	switch {
	case j == nil || j.state != task.Queued:
		b.fail("%s was assigned, which is not waiting", e.TaskID)
	case p == nil || p.draining || p.paused:
		b.fail("%s was assigned to %s, which has left or leaves", e.TaskID, e.Session.WorkerID)
	case !p.freeFor(j.t.Function):
		b.fail("%s was assigned to %s, whose %d slots are taken", e.TaskID, p.worker, p.slots)
	case !slices.Contains(p.offers, j.t.Function):
		b.fail("%s was assigned to %s, which does not offer %s", e.TaskID, p.worker, j.t.Function)
	case !p.accepts(&j.t):
		b.fail("%s with %d bytes was assigned to %s, which accepts %d", e.TaskID, len(j.t.Payload), p.worker, p.maxPayload)
	case b.waitedTooLong(j):
		b.fail("%s was assigned after its longest wait", e.TaskID)
	case b.seenTokens[e.Token]:
		b.fail("token %x was given twice", e.Token)
	case e.Attempt != j.attempt+1:
		b.fail("attempt %d of %s follows attempt %d", e.Attempt, e.TaskID, j.attempt)
	case !b.isFirst(j) && !b.mayOvertake(j):
		b.fail("%s was assigned before another of its owner", e.TaskID)
	case j.losses > 1 && p.hasSuspect():
		b.fail("%s was assigned to %s, which has another suspect", e.TaskID, p.worker)
	case e.Task.Function != j.t.Function || !bytes.Equal(e.Task.Payload, j.t.Payload) || !e.Task.Deadline.Equal(j.t.Deadline):
		b.fail("%s was assigned as %+v, want %+v", e.TaskID, e.Task, j.t)
	}
	b.seenTokens[e.Token] = true
	b.known = append(b.known, assignmentRef{e.Session, e.TaskID, e.Token, e.Attempt})
	b.checkTurn(j, p)
	b.checkCongestion(j, p)
	b.checkChoice(j, p)
	b.dequeue(j)
	h := &occupiedSlot{slotKey: slotKey{e.Session, e.Token}, taskID: e.TaskID, attempt: e.Attempt, job: j, trial: j.losses > 1, trialEnd: b.now.Add(j.trial)}
	j.state, j.current, j.attempt, j.since = task.Running, h, e.Attempt, b.now
	p.held = append(p.held, h)
	if e.Attempt > 1 {
		b.totalsOf(j.t.Function).Retried++
	}
	if w := b.taskCounts[j.t.Function]; w != nil && j.losses < 2 && !b.big(&j.t) {
		if _, all := w[e.Session]; all {
			w[e.Session]++
		}
	}
}

// isFirst reports whether no job must go before j in its queue.
func (b *model) isFirst(j *job) bool {
	return !slices.ContainsFunc(b.waiting[j.t.Function], func(w *job) bool { return b.sameQueue(w, j) && b.goesBefore(w, j) })
}

// sameQueue reports whether two jobs belong in the same queue.
func (b *model) sameQueue(w, j *job) bool {
	return w.t.Owner == j.t.Owner && b.big(&w.t) == b.big(&j.t) && (w.losses > 1) == (j.losses > 1)
}

// checkFinish verifies that the model expects this outcome, and expects it only once.
func (b *model) checkFinish(e *Effect) {
	if j := b.ids[e.TaskID]; j != nil && j.ref == e.Ref && b.waitedTooLong(j) { // its turn came before a tick
		b.endLongWait(j)
	}
	want, ok := b.wantOutcomes[e.Ref]
	if !ok {
		b.fail("%s ended a second time, or without a cause: %+v", e.TaskID, e.Outcome)
	}
	delete(b.wantOutcomes, e.Ref)
	got := e.Outcome
	reason := func(f *task.Failure) string {
		if f == nil {
			return ""
		}
		return f.Reason
	}
	if got.State != want.State || got.Attempt != want.Attempt || got.WorkerID != want.WorkerID ||
		got.WasRunning != want.WasRunning || !bytes.Equal(got.Result, want.Result) || reason(got.Failure) != reason(want.Failure) {
		b.fail("%s ended as %+v (%s), want %+v (%s)", e.TaskID, got, reason(got.Failure), want, reason(want.Failure))
	}
	j := b.ids[e.TaskID]
	if j == nil || j.ref != e.Ref || !j.keptUntil.IsZero() {
		return // not kept, or already kept
	}
	j.outcome, j.bytes, j.keptUntil = got, got.Bytes(), b.now.Add(b.opt.KeepFor)
	b.kept = append(b.kept, j)
	size := 0
	for _, k := range b.kept {
		size += k.bytes
	}
	for size > b.opt.MaxKeptBytes {
		size -= b.kept[0].bytes
		b.unkeep()
	}
}

func (b *model) unkeep() {
	delete(b.ids, b.kept[0].t.ID)
	b.kept = b.kept[1:]
}

// forget drops the outcomes that have expired. Call it after a tick.
func (b *model) forget() {
	for len(b.kept) > 0 && !b.kept[0].keptUntil.After(b.now) {
		b.unkeep()
	}
}

// checkFairness verifies that no task waits while a session for it is free, and that
// the numbers of tasks differ by at most one among the sessions that were free all
// along.
func (b *model) checkFairness() {
	for function, q := range b.waiting {
		for _, w := range q {
			if b.isHead(w, func(t *task.Task) bool { return b.hasFreeSession(t, w.losses > 1) }) {
				b.fail("%s waits for %s while a worker is free", w.t.ID, function)
			}
		}
	}
	for function, w := range b.taskCounts {
		least, most := 1<<30, 0
		for ses, n := range w {
			if p := b.session(ses); p == nil || !p.freeFor(function) {
				delete(w, ses)
				continue
			}
			least, most = min(least, n), max(most, n)
		}
		if most > least+1 {
			b.fail("of the sessions free for %s all along, one had %d tasks and another %d", function, most, least)
		}
	}
}

// updateFreeSessions starts a new count of turns.
func (b *model) updateFreeSessions(functions []string) {
	for _, f := range functions {
		if b.settings.of[f].Balance != task.RoundRobin {
			continue
		}
		b.taskCounts[f] = map[*Session]int{}
		for _, p := range b.sessions {
			if p.freeFor(f) && !p.congested && slices.Contains(p.offers, f) {
				b.taskCounts[f][p.ses] = 0
			}
		}
	}
}

// withoutKindsOfFailure counts each accepted call that has not succeeded as failed, as the model does.
func withoutKindsOfFailure(t measure.Totals) measure.Totals {
	calls := t.Calls
	t.Calls = [measure.CallOutcomes]int64{}
	for outcome, n := range calls {
		if o := measure.CallOutcome(outcome); o == measure.CallSucceeded || o == measure.CallRefused {
			t.Calls[o] = n
		} else {
			t.Calls[measure.CallFailed] += n
		}
	}
	return t
}

// checkTotals verifies that the listings and counts of State match the model.
func (b *model) checkTotals(s *State) {
	want := Counts{
		Sessions: len(b.sessions), Queued: b.count(task.Queued), Scheduled: b.count(task.Scheduled),
		Running: b.count(task.Running), Bytes: b.bytes(),
	}
	if got := s.Counts(); got != want {
		b.fail("counts are %+v, want %+v", got, want)
	}
	for function := range b.totals {
		if !b.inUse(function) {
			b.dropFunction(function)
		}
	}
	infos := s.Functions(b.now, "", 1000)
	for _, f := range infos {
		if got, want := s.functions[f.Name].ring.Limit(), b.limit[f.Name]; got != want {
			b.fail("the tasks of %s are big above %d bytes, want %d", f.Name, got, want)
		}
		if !b.inUse(f.Name) {
			b.fail("function %s still exists, without sessions and tasks", f.Name)
		}
		if b.isKept(f.Name) && b.totals[f.Name] == nil { // a dead pool has its earlier totals; see TestDeadPool
			*b.totalsOf(f.Name) = withoutKindsOfFailure(f.Totals)
		}
		if f.Queued != len(b.waiting[f.Name]) || withoutKindsOfFailure(f.Totals) != *b.totalsOf(f.Name) {
			b.fail("function %s has %d queued and %+v, want %d and %+v", f.Name, f.Queued, f.Totals, len(b.waiting[f.Name]), *b.totalsOf(f.Name))
		}
	}
	for _, info := range s.Sessions(b.now, "", "", 1000, 1000) {
		ses := s.FindSession(info.WorkerID)
		p := b.session(ses)
		if p == nil || info.FreeSlots != p.slots-len(p.held)-p.heldSlots() || len(info.Running) != len(p.held) || info.Draining != p.draining || info.Done != b.done[ses] {
			b.fail("session of %s is listed as %+v", info.WorkerID, info)
		}
	}
}

func (b *model) inUse(function string) bool {
	_, hasSettings := b.settings.of[function]
	return hasSettings || b.isKept(function) ||
		slices.ContainsFunc(b.sessions, func(p *modelSession) bool { return slices.Contains(p.offers, function) }) ||
		slices.ContainsFunc(b.jobs, func(j *job) bool { return j.t.Function == function })
}

func (b *model) isKept(function string) bool {
	f := b.functions[function]
	return f != nil && f.pool.isKept()
}

// checkNextDeadline verifies that NextDeadline is no later than the next event, if
// there will be one.
func (b *model) checkNextDeadline(s *State) {
	var want time.Time
	at := func(t time.Time) {
		if want.IsZero() || t.Before(want) {
			want = t
		}
	}
	for _, j := range b.jobs {
		at(clock.Sooner(j.t.Deadline, b.maxWaitEnd(j)))
		switch {
		case j.state == task.Scheduled:
			at(j.runAt)
		case j.state == task.Queued && b.tooLarge(j):
			at(clock.Later(b.waitUntil[j.t.Function], b.now))
		case j.state == task.Running && j.t.AttemptTimeout > 0:
			at(j.since.Add(j.t.AttemptTimeout))
		}
		if j.state == task.Running && j.current.trial {
			at(j.current.trialEnd)
		}
	}
	for _, p := range b.sessions {
		if p.mostHolds() > 0 {
			at(p.holdsEnd)
		}
	}
	if lapse := s.Failing.nextLapse; !lapse.IsZero() { // it may outlast the marks; the pools test when those end
		at(lapse)
	}
	if release := s.Pools.former.nextRelease; !release.IsZero() {
		at(release)
	}
	if len(b.kept) > 0 {
		at(b.kept[0].keptUntil)
	}
	if got, ok := s.NextDeadline(); ok == want.IsZero() || got.After(want) {
		b.fail("the next deadline is %v (%v), want %v or sooner", got, ok, want)
	}
}
