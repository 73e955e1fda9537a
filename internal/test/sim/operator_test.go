package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/gen/reason"
)

type actionKind string

const (
	cancelOne    actionKind = "cancel"
	cancelAll    actionKind = "cancel all"
	retryOne     actionKind = "retry"
	retryAll     actionKind = "retry all"
	repair       actionKind = "retry with dependents"
	deleteOne    actionKind = "delete"
	deleteAll    actionKind = "delete all that succeeded"
	pause        actionKind = "pause"
	drain        actionKind = "drain"
	changeLimits actionKind = "change limits"
)

var (
	allActions  = []actionKind{cancelOne, cancelAll, retryOne, retryAll, repair, deleteOne, deleteAll, pause, drain, changeLimits}
	cancels     = []actionKind{cancelOne, cancelAll}
	retries     = []actionKind{retryOne, retryAll, repair}
	retriesByID = []actionKind{retryOne, repair}
	deletions   = []actionKind{deleteOne, deleteAll}
)

// An action is a call of the operator about tasks. If it has failed without a clear answer, it may
// still take effect, and its span has no end.
type action struct {
	span
	kind    actionKind
	named   *story // nil for a bulk action
	batch   string
	err     error
	state   client.State      // of the named task afterwards
	dry     client.BulkResult // of the dry run just before
	dryFrom moment            // when that began
	did     client.BulkResult
	left    *client.Dependents // of a retry of the named task
}

// reaches reports whether the action may have changed a task.
func (a *action) reaches(s *story) bool {
	if a.kind == cancelAll && s.belongsToCleanUp() { // its filter names no function
		return false
	}
	if a.named == nil {
		return a.batch == s.batch && (a.kind != deleteAll || len(s.results(a.to)) > 0)
	}
	if a.kind == retryOne && len(a.named.rewinds) > 0 { // a child's retry from a name includes its failed ancestors
		for above := a.named.parent; above != nil; above = above.parent {
			if above == s || above.needs(s) {
				return true
			}
		}
	}
	// A dependent is retried with all that it needs, which may be any task of its graph.
	return a.named == s || a.kind == retryOne && a.named.needs(s) || a.kind == repair && a.batch == s.batch
}

// belongsToCleanUp reports whether s is a clean-up, or descends from one.
func (s *story) belongsToCleanUp() bool {
	return s != nil && (s.cleanUp || s.parent.belongsToCleanUp())
}

// hasCleanUp reports whether the handler has begun to register one. The caller holds h.mu.
func (s *story) hasCleanUp() bool {
	return slices.ContainsFunc(s.script.Moves, func(m move) bool { return m.Kind == onAbort && s.children[m.Name] != nil })
}

func (a *action) String() string {
	if a.named == nil {
		return fmt.Sprintf("%v %s of %s: dry run %+v, then %+v, %v", a.span, a.kind, a.batch, a.dry, a.did, a.err)
	}
	return fmt.Sprintf("%v %s %s: %s %+v %v", a.span, a.kind, a.named.id, a.state, a.left, a.err)
}

// needs reports whether s waits for o, directly or through other tasks.
func (s *story) needs(o *story) bool {
	return slices.ContainsFunc(s.after, func(d *story) bool { return d == o || d.needs(o) })
}

// may reports whether an action of these kinds may have changed a task within a span.
func (h *history) may(kinds []actionKind, s *story, within span) bool {
	if s.parent != nil && slices.Contains(kinds, retryOne) && h.may(kinds, s.parent, span{0, within.to}) {
		return true // the parent's handler retries the child, at any later time
	}
	return slices.ContainsFunc(h.actions, func(a *action) bool {
		return slices.Contains(kinds, a.kind) && a.overlaps(within) && a.reaches(s)
	})
}

// A limitChange is a span in which a value of the limited function's MaxRunning may have been in force.
type limitChange struct {
	span
	maxRunning int
}

// operate acts until ctx ends, one action at a time.
func (w *world) operate(ctx context.Context) {
	d := diceOf(w.plan.Seed, "operator")
	apart := pick(d, time.Second, 2*time.Second, 6*time.Second)
	for n := 0; len(w.plan.Actions) > 0 && sleep(ctx, d.between(0, apart)); n++ {
		kind, own := pick(d, w.plan.Actions...), diceOf(w.plan.Seed, fmt.Sprint("action ", n))
		call, cancel := context.WithTimeout(w.ctx, callLimit)
		if w.plan.has(repeatedSteps) {
			w.repeatFailure(call, own)
		}
		switch kind {
		case pause:
			w.togglePause(call, own)
		case drain:
			w.drainWorker(call, own)
		case changeLimits:
			w.changeLimit(call, own)
		default:
			w.act(call, kind, own)
		}
		cancel()
	}
}

// choose returns a task for which the action makes sense, by its last sight; or nil. It prefers
// new tasks, the batch of its last action, handlers that a fault has met, and failures with dependents.
func (h *history) choose(kind actionKind, d dice) *story {
	h.mu.Lock()
	defer h.mu.Unlock()
	var fit []*story
	for _, s := range h.stories {
		var last sight
		if n := len(s.sights); n > 0 {
			last = s.sights[n-1]
		}
		switch {
		case !s.acked || s.batch == "" || last.missing && !slices.Contains(retries, kind):
		case slices.Contains(cancels, kind) && !last.ended(),
			slices.Contains(retries, kind) && last.ended() && last.State != client.Succeeded,
			slices.Contains(deletions, kind) && last.State == client.Succeeded:
			fit = append(fit, s)
		}
	}
	prefer := func(percent int, better func(*story) bool) {
		if d.chance(percent) && slices.ContainsFunc(fit, better) {
			fit = slices.DeleteFunc(fit, func(s *story) bool { return !better(s) })
		}
	}
	if kind == cancelAll && slices.ContainsFunc(fit, (*story).hasCleanUp) {
		prefer(80, (*story).hasCleanUp)
	}
	runs := func(s *story) bool { return len(s.attempts) > 0 && s.attempts[len(s.attempts)-1].to == never }
	prefer(50, func(s *story) bool { return runs(s) && !h.calm(s.attempts[len(s.attempts)-1].span, anyFault) })
	prefer(60, runs)
	if slices.Contains(retriesByID, kind) {
		causes := h.causesOfFailures()
		prefer(50, func(s *story) bool { return causes[s.id] })
	}
	prefer(50, func(s *story) bool { return len(h.actions) > 0 && h.actions[len(h.actions)-1].batch == s.batch })
	if slices.Contains(retries, kind) && slices.ContainsFunc(fit, (*story).takesSignals) {
		prefer(80, (*story).takesSignals)
	}
	if len(fit) == 0 {
		return nil
	}
	return fit[len(fit)-1-d.IntN(min(len(fit), pick(d, 10, 1000)))]
}

// causesOfFailures returns the IDs of the tasks for which dependents are cancelled. The caller holds h.mu.
func (h *history) causesOfFailures() map[string]bool {
	ids := map[string]bool{}
	for _, t := range h.storedInOrder {
		if len(t.versions) > 0 {
			ids[t.versions[len(t.versions)-1].cause] = true
		}
	}
	return ids
}

// act cancels, retries or deletes a task or its batch.
func (w *world) act(ctx context.Context, kind actionKind, d dice) {
	if s := w.history.choose(kind, d); s != nil {
		w.actOn(ctx, kind, s, d)
	}
}

func (w *world) actOn(ctx context.Context, kind actionKind, s *story, d dice) {
	h, c := w.history, w.operator
	a := action{kind: kind, named: s, batch: s.batch}
	filter := client.Filter{IDPrefix: new(s.batch + ".")}
	bulk := map[actionKind]func(context.Context, client.Filter, ...client.BulkOptions) (client.BulkResult, error){
		cancelAll: c.CancelTasks, retryAll: c.RetryTasks, deleteAll: c.DeleteTasks,
	}[kind]
	if kind == deleteAll {
		filter.State = client.Succeeded
	}
	if bulk != nil {
		a.named = nil
		a.dryFrom = h.during(func() { a.dry, a.err = bulk(ctx, filter, client.BulkOptions{DryRun: true}) }).from
		if a.err != nil {
			return
		}
	}
	recorded := new(action)
	h.locked(func() {
		a.span = span{h.now(), never}
		*recorded, h.actions = a, append(h.actions, recorded)
	})
	var info client.TaskInfo
	switch kind {
	case cancelOne:
		info, a.err = c.CancelTask(ctx, s.id)
	case retryOne, repair:
		fromName := kind == retryOne && s.takesSignals() && d.chance(50)
		if !fromName {
			info, a.left, a.err = w.retryWith(ctx, s, client.RetryOptions{Dependents: kind == repair})
		}
		if fromName || kind == retryOne && reasonOf(a.err) == string(reason.CleanUpBegun) {
			info, a.left, a.err = w.retryFromAName(ctx, s, d)
		}
	case deleteOne:
		a.err = c.DeleteTask(ctx, s.id)
	default:
		a.did, a.err = bulk(ctx, filter, client.BulkOptions{})
	}
	h.locked(func() {
		// The SDK repeats a call after a fault, and the first copy may still be on its way.
		if now := h.now(); h.calm(span{a.from - 15*time.Second, now}, anyFault) || a.err == nil && now-a.from < time.Second {
			a.to = now
		}
		a.state = info.State
		*recorded = a
		h.counts[fmt.Sprintf("action: %s %s", kind, reasonOf(a.err))]++
	})
	if a.err == nil {
		w.acknowledged(actionAcknowledged, s.id)
	}
}

func (w *world) togglePause(ctx context.Context, d dice) {
	function := pick(d, w.plan.Functions...)
	if d.chance(40) {
		_ = w.pause(ctx, function) // settle resumes all functions
	} else {
		_ = w.resumeFunction(ctx, function)
	}
}

// pause pauses a function, and records that it may be paused from now on.
func (w *world) pause(ctx context.Context, function string) error {
	h := w.history
	h.locked(func() { h.pauses[function] = append(h.pauses[function], span{h.now(), never}) })
	_, err := admin.New(w.operator).Pause(ctx, function)
	return err
}

// resumeFunction ends the pauses of a function, unless a copy of an earlier call may still be on its way.
func (w *world) resumeFunction(ctx context.Context, function string) error {
	h := w.history
	_, err := admin.New(w.operator).Resume(ctx, function)
	h.locked(func() {
		now := h.now()
		if err != nil || !h.calm(span{now - 15*time.Second, now}, ofBalancers) {
			return
		}
		for i, s := range h.pauses[function] {
			h.pauses[function][i].to = min(s.to, now)
		}
	})
	return err
}

// drainWorker drains a worker, which then exits. Its supervisor starts it again.
func (w *world) drainWorker(ctx context.Context, d dice) {
	if !d.chance(30) {
		return
	}
	for info, err := range admin.New(w.operator).Workers(ctx, "") {
		if err == nil && d.chance(50) {
			_ = admin.New(w.operator).DrainWorker(ctx, info.ID) // it may have gone
			return
		}
	}
}

func (w *world) changeLimit(ctx context.Context, d dice) {
	_, inUse := w.plan.Limits[limited]
	if !inUse {
		return
	}
	h := w.history
	maxRunning := 1 + d.IntN(4)
	update := admin.LimitsUpdate{MaxRunning: &maxRunning}
	h.locked(func() { h.limits = append(h.limits, &limitChange{span{h.now(), never}, maxRunning}) })
	var err error
	call := h.during(func() { err = admin.New(w.operator).UpdateFunctionLimits(ctx, limited, update) })
	h.locked(func() {
		if err != nil || !h.calm(always, anyFault) {
			return // a balancer may not have learned of it, or may get an earlier call later
		}
		for _, earlier := range h.limits[:len(h.limits)-1] {
			earlier.to = min(earlier.to, call.to+time.Second)
		}
	})
}
