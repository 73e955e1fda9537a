package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/ends"
)

// Alerts stores a mark with each outcome that dormant tasks may need, and makes those tasks watch again. An
// ends.Relay connects the two. See balance.Dormancy.
type Alerts struct {
	d     *Dispatcher
	relay *ends.Relay

	// Dispatcher.mu guards what follows.

	writes uint64                  // see task.End.Write
	unread map[ends.Batch]struct{} // the marks that are yet to be passed to Relay.Written
	// frozen has the tasks of runs that are about to be cancelled. Until frozenUntil, the end of a relative must not let
	// them go on, so they are neither alerted nor become dormant.
	frozen      map[string]bool
	frozenUntil time.Time
}

func newAlerts(d *Dispatcher) *Alerts {
	a := &Alerts{d: d, unread: map[ends.Batch]struct{}{}}
	o := ends.Options{Store: d.opt.Store, Holder: a, Writer: d.id, ReadLimit: d.opt.ReadLimit, Problems: &d.problems}
	if d.shared() {
		o.AlertPeer = d.opt.Peers.AlertTasks
	}
	a.relay = ends.NewRelay(o)
	return a
}

// Alerts returns the part that other balancers call when relatives of this one's tasks have ended.
func (d *Dispatcher) Alerts() *Alerts { return d.alerts }

// addMarks completes the changes of a write. The caller holds Dispatcher.mu.
func (a *Alerts) addMarks(changes []task.Change) {
	if a.d.opt.Cold == nil {
		return
	}
	for i := range changes {
		c := &changes[i]
		if c.Record == nil {
			continue
		}
		parent, children := a.d.state.Dormancy.NeededMarks(c)
		if parent {
			end := task.End{Queue: c.Record.EndQueue(), ParentID: c.Record.ParentID()}
			c.EndMarks = append(c.EndMarks, a.newMark(end))
		}
		if children {
			end := task.End{Queue: c.Record.EndQueue(), ParentID: c.Record.ID, ForChildren: true}
			c.EndMarks = append(c.EndMarks, a.newMark(end))
		}
		if a.frozen != nil && c.Record.State.Terminal() {
			delete(a.frozen, c.Record.ID)
		}
	}
	a.writes++
}

func (a *Alerts) newMark(end task.End) string {
	a.unread[ends.Batch{Queue: end.Queue, Write: a.writes}] = struct{}{}
	end.Writer, end.Write = a.d.id, a.writes
	return end.Name()
}

// request stores a mark by itself, so that a task is alerted. The caller holds Dispatcher.mu.
func (a *Alerts) request(id string) {
	a.d.committer.add(task.Change{Setting: &task.Setting{Kind: task.EndMark, Name: a.newMark(task.End{ParentID: id})}})
	a.d.committer.join()
}

// written is for each write that has succeeded. The caller holds Dispatcher.mu.
func (a *Alerts) written() {
	for batch := range a.unread {
		if batch.Write < a.writes { // else a request is yet to be written
			a.relay.Written(batch)
			delete(a.unread, batch)
		}
	}
	if a.frozen != nil && (len(a.frozen) == 0 || time.Now().After(a.frozenUntil)) {
		a.frozen = nil
	}
}

// freeze is for a task of a run that is about to be cancelled. The caller holds Dispatcher.mu.
func (a *Alerts) freeze(id string, until time.Time) {
	if a.frozen == nil {
		a.frozen = map[string]bool{}
	}
	a.frozen[id], a.frozenUntil = true, until
}

// Alert makes those of the tasks watch their relatives that this balancer holds, and returns the others. It blocks
// until that is on disk. The error is a *StoreError or that of ctx.
func (a *Alerts) Alert(ctx context.Context, ids []string) (missed []string, _ error) {
	for len(ids) > 0 {
		part, err := a.recall(ctx, ids)
		if err != nil {
			return nil, err
		}
		alerted, others, g := a.alertWarm(part)
		ids = ids[len(alerted)+len(others):]
		missed = append(missed, others...)
		if g == nil {
			continue
		}
		if err := g.await(ctx); err != nil {
			return nil, err
		}
		missed = append(missed, a.unwritten(g, alerted)...)
	}
	return missed, nil
}

// recall brings the first of the tasks into memory, and returns them.
func (a *Alerts) recall(ctx context.Context, ids []string) (first []string, err error) {
	d := a.d
	d.dormancy.awaitRoom(ctx)
	d.mu.Lock()
	room, _ := d.state.Dormancy.AlertRoom()
	first = ids[:min(len(ids), room)]
	var cold []string
	for _, id := range first {
		if _, warm := d.state.Find(id); !warm && d.state.Cold() > 0 && !a.frozen[id] {
			cold = append(cold, id)
		}
	}
	d.mu.Unlock()
	if len(cold) > 0 {
		d.waits.AwaitTurn(ctx, room)
		_, err = d.cold.recall(ctx, cold...)
	}
	return first, err
}

// alertWarm divides as many of the first tasks as there is room for. It returns the write for the alerted ones, or nil.
func (a *Alerts) alertWarm(ids []string) (alerted, others []string, _ *group) {
	d := a.d
	d.mu.Lock()
	defer d.mu.Unlock()
	_, names := d.state.Dormancy.AlertRoom()
	for _, id := range ids {
		ref, warm := d.state.Find(id)
		if !warm || a.frozen[id] || d.health.err != nil || !d.state.Dormancy.Alert(ref) {
			others = append(others, id)
			continue
		}
		alerted = append(alerted, id)
		info, _ := d.state.RunInfo(ref)
		names -= info.Names
		if names <= 0 {
			break
		}
	}
	if len(alerted) == 0 {
		return nil, others, nil
	}
	d.settle()
	return alerted, others, d.committer.join()
}

// unwritten returns those of the tasks whose changes a successful write has left out.
func (a *Alerts) unwritten(g *group, ids []string) (left []string) {
	a.d.mu.Lock()
	defer a.d.mu.Unlock()
	for _, id := range ids {
		if g.refusal(id) != nil || a.d.health.postponed.of(id) != nil {
			left = append(left, id)
		}
	}
	return left
}

// DeleteMarks implements ends.Holder.
func (a *Alerts) DeleteMarks(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	changes := make([]task.Change, len(names))
	for i, name := range names {
		changes[i] = task.Change{Setting: &task.Setting{Kind: task.EndMark, Name: name}, Unset: true}
	}
	return marks{a.d}.write(ctx, changes)
}
