package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// occupiedSlot is an occupied slot.
type occupiedSlot struct {
	slotKey
	taskID       string
	attempt      int
	job          *job // nil if the answer is not needed
	cancelSent   bool
	trial        bool // of a suspect, until it has outlived its last attempt
	trialEnd     time.Time
	trialEndFact int // the fact that ended its trial
}

type modelSession struct {
	ses        *Session
	worker     string
	offers     []string
	slots      int
	held       []*occupiedSlot
	draining   bool
	paused     bool
	maxPayload int
	text       bool
	modelHealth
}

func (b *model) session(ses *Session) *modelSession {
	for _, p := range b.sessions {
		if p.ses == ses {
			return p
		}
	}
	return nil
}

func (p *modelSession) freeFor(function string) bool {
	return !p.draining && !p.paused && len(p.held)+p.holds[function] < p.slots
}

// hasSuspect reports whether the worker has a suspect, so that it may not get another.
func (p *modelSession) hasSuspect() bool {
	return slices.ContainsFunc(p.held, func(h *occupiedSlot) bool { return h.trial })
}

func (b *model) offered(function string) bool {
	return slices.ContainsFunc(b.sessions, func(p *modelSession) bool { return !p.draining && !p.paused && slices.Contains(p.offers, function) })
}

// leave removes a session.
func (b *model) leave(l Leaving) {
	p := b.session(l.Session)
	if p == nil {
		return
	}
	var lost []*occupiedSlot
	for _, h := range p.held {
		switch {
		case h.job == nil:
		case h.job.current == h:
			lost = append(lost, h)
		default:
			h.job.late = slices.DeleteFunc(h.job.late, func(l *occupiedSlot) bool { return l == h })
		}
	}
	trial := slices.ContainsFunc(lost, func(h *occupiedSlot) bool { return h.trial })
	doubtful := slices.DeleteFunc(slices.Clone(lost), func(h *occupiedSlot) bool { return !h.trial && (h.job.losses != 1 || h.job.cleared) })
	for _, h := range lost {
		j := h.job
		j.current = nil
		j.past[h.token] = &past{attempt: h.attempt, worker: p.worker, lost: true, began: j.since, heard: l.Heard, noticed: b.now, spared: p.draining || trial && !slices.Contains(doubtful, h)}
		j.past[h.token].shared = len(doubtful) > 1
		switch {
		case b.draining:
			b.cancelForShutdown(j)
		case l.Broken:
			j.awaited, j.state, j.runAt = p.worker, task.Scheduled, b.now.Add(b.opt.ReconnectWindow)
			j.awaitedAttempt = j.past[h.token]
		default:
			b.loseAttempt(j, j.past[h.token])
		}
	}
	before := map[string]int{}
	for _, f := range p.offers {
		before[f] = b.most(f)
	}
	b.sessions = slices.DeleteFunc(b.sessions, func(q *modelSession) bool { return q == p })
	for _, f := range p.offers {
		if most := b.most(f); most > 0 && most < before[f] {
			b.waitUntil[f] = b.now.Add(b.opt.FitWait)
		}
	}
}

// loseUnclaimed counts a job as lost after its worker has not reclaimed it.
func (b *model) loseUnclaimed(j *job) { b.loseAttempt(j, j.awaitedAttempt) }

func (b *model) loseAttempt(j *job, p *past) {
	j.awaited = ""
	b.totalsOf(j.t.Function).Lost++
	if j.keepsPlace = true; p.spared {
		j.state, j.runAt = task.Scheduled, b.now.Add(b.backoff(1))
		return
	}
	p.counted = p.heard.After(p.began) || j.losses > 0 && p.heard.After(j.lostAt)
	if j.losses > 0 && p.shared && (j.losses == 1 || j.lost+1 >= b.opt.MaxLost) {
		p.counted = false
	}
	if p.counted || j.losses == 0 {
		j.lostAt = p.noticed
	}
	j.losses++
	p.blamed = true
	lived := p.noticed.Sub(p.began)
	j.trial, j.cleared = lived+lived/2+100*time.Millisecond, false
	if p.counted {
		j.lost++
	}
	if p.counted && j.lost >= b.opt.MaxLost {
		b.end(j, task.Outcome{
			State: task.Failed, Attempt: p.attempt, WorkerID: p.worker, Failure: &task.Failure{Reason: task.ReasonWorkerLost},
		}, "")
		return
	}
	j.state, j.runAt = task.Scheduled, b.now.Add(b.backoff(j.losses))
}

// join records the session that State has created for r.
func (b *model) join(ses *Session, r *Registration) {
	for _, old := range b.sessions {
		if old.worker == r.WorkerID {
			b.wantReplaced = old.ses
			b.leave(Leaving{Session: old.ses, Heard: b.now, Broken: true})
			break
		}
	}
	p := &modelSession{ses: ses, worker: r.WorkerID, offers: r.Functions, slots: r.Slots, maxPayload: r.MaxPayload, text: r.Text}
	p.modelHealth = newModelHealth()
	p.joinedLate = b.count(task.Running) > 0
	b.restrict(p)
	b.sessions = append(b.sessions, p)
	for _, c := range r.Running {
		if slices.ContainsFunc(p.held, func(h *occupiedSlot) bool { return h.token == c.Token }) {
			continue
		}
		h := &occupiedSlot{slotKey: slotKey{ses, c.Token}, taskID: c.TaskID, attempt: c.Attempt}
		p.held = append(p.held, h)
		j := b.ids[c.TaskID]
		switch past := j.findPast(c.Token, c.Attempt); {
		case past == nil || !slices.Contains(p.offers, j.t.Function):
			b.wantCancel(h, task.CancelSuperseded)
		case past.lost && j.state != task.Running && (j.awaited == "" || j.awaitedAttempt == past):
			b.dequeue(j)
			if past.counted {
				j.lost--
			}
			if past.blamed {
				j.losses = max(0, j.losses-1)
			}
			past.lost, past.counted, past.blamed, h.trial, h.trialEnd = false, false, false, j.losses > 1, b.now.Add(j.trial)
			h.job, j.current, j.state, j.since, j.awaited = j, h, task.Running, b.now, ""
		default:
			h.job = j
			j.late = append(j.late, h)
			b.wantCancel(h, task.CancelSuperseded)
		}
	}
	for _, j := range slices.Clone(b.jobs) {
		if j.awaited == r.WorkerID {
			b.loseUnclaimed(j)
		}
	}
}

func (b *model) drain(ses *Session) {
	if p := b.session(ses); p != nil {
		p.draining = true
	}
}
