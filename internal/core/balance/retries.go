package balance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// pendingRetries holds the tasks of a function with task.KeepLatest that wait for another attempt,
// by key. They are in no queue, so a newer task of their key would pass them, and they would run
// last. It is nil for other functions.
type pendingRetries map[ownedKey]map[*entry]struct{}

type ownedKey struct{ owner, key string }

func (e *entry) ownedKey() ownedKey { return ownedKey{e.task.Owner, e.task.Key} }

func (p pendingRetries) add(e *entry) {
	k := e.ownedKey()
	if p[k] == nil {
		p[k] = map[*entry]struct{}{}
	}
	p[k][e] = struct{}{}
}

func (p pendingRetries) remove(e *entry) {
	k := e.ownedKey()
	if delete(p[k], e); len(p[k]) == 0 {
		delete(p, k)
	}
}

// trackRetries begins or ends to keep f.retries, after a change of the limits.
func (s *State) trackRetries(f *function) {
	if !f.keepsLatest() {
		f.retries = nil
	}
	if !f.keepsLatest() || f.retries != nil {
		return
	}
	if f.retries = (pendingRetries{}); f.waiting == 0 {
		return
	}
	for _, e := range s.tasks.entries {
		if e != nil && e.fn == f && e.state == task.Scheduled && e.attempt > 0 && e.awaitedAttempt == 0 && !e.foreign() {
			f.retries.add(e)
		}
	}
}

// cancelRetries cancels the tasks that wait for another attempt, and that e replaces. e runs.
func (s *State) cancelRetries(now time.Time, e *entry) {
	waiting := e.fn.retries[e.ownedKey()]
	if len(waiting) == 0 || task.IsCallbackID(e.task.ID) {
		return
	}
	for _, old := range slices.SortedFunc(maps.Keys(waiting), func(a, b *entry) int { return cmp.Compare(a.seq, b.seq) }) {
		if e.replaces(old) {
			s.cancelReplaced(now, old, e.task.ID)
		}
	}
}
