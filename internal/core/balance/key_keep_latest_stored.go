package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/marks"
	"reparto/internal/core/task"
)

// This file extends task.KeepLatest to the tasks that are only in the store: cold ones, and those of a
// node journal that is being loaded. No task waits for these. A task that starts leaves a mark instead (see
// task.OvertakingMark), and each page of tasks is compared with the marks of its keys:
//
//	lookup := s.KeepLatest.LookUpStarts(records)
//	lookup.Found(store.ReadSettings(lookup.Names))
//	s.Restore(…)   // or Adoption.Add, or Pager.Loaded; these cancel the overtaken tasks
//	lookup.End()

// LookUpStarts begins the lookup for a page of stored tasks. Call it before the marks are read.
func (kl *KeepLatest) LookUpStarts(page []*task.Record) *marks.Lookup {
	var candidates []*task.Record
	for _, r := range page {
		if kl.mayBeOvertaken(r) {
			candidates = append(candidates, r)
		}
	}
	return kl.core.Marks.LookUp(candidates)
}

// mayBeOvertaken reports whether a stored task competes with the others of its key. One with saves continues.
func (kl *KeepLatest) mayBeOvertaken(r *task.Record) bool {
	f := kl.core.functions[r.Function]
	return f != nil && f.keepsLatest() && !r.HasSaves
}

// mayHaveStoredCandidates reports whether a task of f that starts may have to replace tasks that are only in the store.
func (kl *KeepLatest) mayHaveStoredCandidates(f *function) bool {
	return len(f.shelves) > 0 || kl.core.Marks.Loading()
}

// MustStore reports whether a submitted task of the function must be made durable. When it starts, it
// cancels the older cold tasks of its key, so a crash must not lose it.
func (kl *KeepLatest) MustStore(function string) bool {
	f := kl.core.functions[function]
	return f != nil && f.keepsLatest() && len(f.shelves) > 0
}

// overtakeStored is for a candidate that starts. It leaves the marks that cancel its key's older tasks in the store.
func (kl *KeepLatest) overtakeStored(now time.Time, r *candidate) {
	e := r.entry
	if e.d == nil || !kl.mayHaveStoredCandidates(e.fn) {
		return
	}
	if e.task.Durable.Submitted { // its caller must not take the cancelled tasks along by leaving
		isCall := e.task.IsStoredCall()
		kl.core.acknowledge(e) // which gives the task a Durable of its own
		e.task.Durable.OutlivesCaller = isCall
	}
	since := kl.newestSince(now, r)
	if e.task.StartsAsOrdinary() {
		since = clock.Later(since, r.of.markedSince)
		r.of.markedSince = since
	}
	kl.core.Marks.Overtake(&e.task, since, r.follows)
}

// newestSince returns when a candidate became the newest of its key, by the wall clock.
func (kl *KeepLatest) newestSince(now time.Time, r *candidate) time.Time {
	if r.retried {
		return kl.core.Clock.At(now)
	}
	return kl.core.Clock.At(kl.core.mayRunSince(now, r.entry))
}

// cancelIfOvertaken is for a task that was just restored from r. If it runs, its attempt may finish.
func (kl *KeepLatest) cancelIfOvertaken(now time.Time, e *entry, r *task.Record) {
	if !kl.mayBeOvertaken(r) {
		return
	}
	by := kl.core.Marks.Overtaker(r)
	switch {
	case by == "":
		if own := e.candidate(); own != nil {
			own.of.markedSince = clock.Later(own.of.markedSince, kl.core.Marks.OrdinarySince(r))
		}
	case e.unassigned():
		kl.core.cancelReplaced(now, e, by)
	default:
		e.replaced = true
		kl.core.Writes.touch(e)
		kl.leave(e)
	}
}

// markStart records the first start of a candidate. A bulk retry needs that once the task is gone.
func (kl *KeepLatest) markStart(now time.Time, r *candidate) {
	e := r.entry
	if !kl.core.Marks.Enabled() || e.attempt > 1 || r.class == reporting || e.d == nil && !kl.core.Marks.HasRoom() {
		return
	}
	kl.core.Marks.Set(task.StartOf(&e.task, kl.newestSince(now, r), e.seq))
}
