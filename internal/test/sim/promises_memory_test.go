package sim

import (
	"fmt"
	"time"

	"reparto/internal/engine/account"
)

// unrefusable bounds what a balancer of the simulation may hold beyond its limit and the headroom: adopted
// tasks, callbacks, and the tasks that calls name.
const unrefusable = 128 << 10

var (
	withinMemory = newCheck(allIsCounted, "the tasks of a balancer stay within its memory")
	withinQuota  = newCheck(allIsCounted, "an owner gets no task accepted beyond its quota")
	allGivenBack = newCheck(allIsCounted, "nothing is counted once all tasks have ended")
)

// checkMemory reports an account that is negative, or whose tasks exceed the limit.
func (w *world) checkMemory(b *balancer, u account.Usage) {
	w.findings.judges(withinMemory, false)
	for kind, bytes := range u {
		if bytes < 0 {
			w.findings.report(allIsCounted, nil, "%s counts %d bytes of %v", b.name, bytes, account.Kind(kind))
		}
	}
	if most, held := w.plan.MaxMemory, u[account.Tasks]+u[account.Dependencies]; most > 0 && held > most+most/8+unrefusable {
		w.findings.report(allIsCounted, nil, "the tasks of %s take %d bytes, with a limit of %d", b.name, held, most)
	}
}

// leftInAccount describes what is counted although all tasks have ended. Workers and clients are still
// connected then, and functions have limits.
func leftInAccount(b *balancer, u account.Usage) (left []string) {
	for i, bytes := range u {
		if kind := account.Kind(i); bytes != 0 && kind != account.Connections && kind != account.Streams && kind != account.Keys {
			left = append(left, fmt.Sprintf("%s counts %d bytes of %v", b.name, bytes, kind))
		}
	}
	return left
}

// checkStopped reports connections and calls that are counted after their balancer has stopped.
func (w *world) checkStopped(b *balancer, u account.Usage) {
	for _, kind := range []account.Kind{account.Connections, account.Streams, account.Readers, account.Pieces, account.Responses} {
		if u[kind] != 0 {
			w.findings.report(allIsCounted, nil, "%s has stopped, and counts %d bytes of %v", b.name, u[kind], kind)
		}
	}
}

// quotaOwner has a limit on its unfinished tasks at each balancer.
const quotaOwner = "ann"

// checkQuota: a balancer accepts no new task of an owner that has its quota of tasks there, warm or cold.
func (f *findings) checkQuota() {
	if f.plan.Quota == 0 {
		return
	}
	held := map[*life]spans{}
	for _, t := range f.history.storedInOrder {
		for i, v := range t.versions {
			kept := v.sure && !f.history.crossesSetback(span{v.from, t.lasts(i)})
			if t.line.owner == quotaOwner && kept && v.unfinished() {
				held[v.by] = append(held[v.by], t.lastsInMemory(i, f.plan.StoreLatency))
			}
		}
	}
	for _, s := range f.history.stories {
		versions := f.history.versionsOf(s.id)
		if s.owner != quotaOwner || !s.acked || s.parent != nil || len(versions) == 0 {
			continue
		}
		full := held[versions[0].by].atLeast(f.plan.Quota)
		// The call may have been refused many times before. A new task waits only for the write before its own.
		written := versions[0].from
		accepted := span{max(s.sent.from, written-2*f.plan.StoreLatency-time.Millisecond), written}
		delayed := !f.undisturbed(accepted, versions[0].by.losesStore)
		if f.judges(withinQuota, delayed) && len(spans{accepted}.without(full)) == 0 {
			f.report(allIsCounted, []*story{s}, "the task was accepted, although its owner had %d others", f.plan.Quota)
		}
	}
}

// lastsInMemory returns when the balancer that has written a version surely counted the task. It ends a
// task in memory before the write of the outcome, which may wait for the write before it.
func (t *storedTask) lastsInMemory(index int, latency time.Duration) span {
	end := min(t.lasts(index), t.versions[index].by.ended)
	if next := index + 1; next < len(t.versions) && !t.versions[next].unfinished() {
		end -= 2*latency + time.Millisecond
	}
	began := t.versions[index].from
	if t.versions[index].callback {
		began = t.versions[index].to + time.Millisecond
	}
	return span{began, max(end, began)}
}
