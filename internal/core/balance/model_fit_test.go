package balance

import (
	"slices"

	"reparto/internal/core/task"
)

// This file models the sizes of payloads.

func (p *modelSession) accepts(t *task.Task) bool {
	return p.maxPayload == 0 || len(t.Payload) <= p.maxPayload
}

// big reports whether any session of the function, now or earlier, accepts less than
// the task.
func (b *model) big(t *task.Task) bool {
	limit := b.limit[t.Function]
	return limit > 0 && len(t.Payload) > limit
}

// hasFreeSession reports whether a free session accepts the task; for a suspect, one
// that has no other suspect.
func (b *model) hasFreeSession(t *task.Task, suspect bool) bool {
	return slices.ContainsFunc(b.sessions, func(p *modelSession) bool {
		return p.freeFor(t.Function) && slices.Contains(p.offers, t.Function) && p.accepts(t) && !(suspect && p.hasSuspect())
	})
}

// isHead reports whether j is the first in its queue and satisfies holds. If several
// jobs may be the first, all of them must satisfy it.
func (b *model) isHead(j *job, holds func(*task.Task) bool) bool {
	return b.isFirst(j) && !slices.ContainsFunc(b.waiting[j.t.Function], func(w *job) bool {
		return b.sameQueue(w, j) && b.isFirst(w) && !holds(&w.t)
	})
}

// startsAtOnce reports whether a new task is assigned at once: a big one queues behind
// others.
func (b *model) startsAtOnce(t *task.Task) bool {
	return b.hasFreeSession(t, false) && (!b.big(t) || !slices.ContainsFunc(b.waiting[t.Function], func(w *job) bool { return w.losses < 2 && b.big(&w.t) }))
}

// hasOrdinary reports whether an ordinary task of j's owner waits for its function.
func (b *model) hasOrdinary(j *job) bool {
	return slices.ContainsFunc(b.waiting[j.t.Function], func(w *job) bool { return w.t.Owner == j.t.Owner && w.losses < 2 })
}

// most returns the largest payload that a session of the function accepts; 0 if there
// is no session, and a very large number if there is no limit.
func (b *model) most(function string) (most int) {
	for _, p := range b.sessions {
		if slices.Contains(p.offers, function) {
			if p.maxPayload == 0 {
				return 1 << 60
			}
			most = max(most, p.maxPayload)
		}
	}
	return most
}

// tooLarge reports whether the function has sessions but none of them accepts the job.
func (b *model) tooLarge(j *job) bool {
	return b.offered(j.t.Function) && len(j.t.Payload) > b.most(j.t.Function)
}

func (b *model) tooLargeFor(function string) string {
	for _, p := range b.sessions {
		if slices.Contains(p.offers, function) && !p.text {
			return task.ReasonPayloadTooLargeForWorker
		}
	}
	return task.ReasonPayloadTooLargeForText
}

// restrict records the limit of a session that is about to join.
func (b *model) restrict(p *modelSession) {
	for _, f := range p.offers {
		if b.most(f) == 0 {
			b.waitUntil[f] = b.now.Add(b.opt.FitWait)
		}
		if p.maxPayload == 0 || b.limit[f] > 0 && b.limit[f] <= p.maxPayload {
			continue
		}
		b.limit[f] = p.maxPayload
	}
}

// failTooLarge fails jobs that have waited long enough for a session that accepts them.
func (b *model) failTooLarge() {
	for _, j := range slices.Clone(b.jobs) {
		if j.state == task.Queued && b.tooLarge(j) && !b.waitUntil[j.t.Function].After(b.now) {
			b.end(j, task.Outcome{State: task.Failed, Attempt: j.attempt, Failure: &task.Failure{Reason: b.tooLargeFor(j.t.Function)}}, "")
		}
	}
}

func (b *model) dropFunction(function string) {
	delete(b.totals, function)
	delete(b.limit, function)
	delete(b.waitUntil, function)
}
