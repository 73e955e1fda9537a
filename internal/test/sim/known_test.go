package sim

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A knownFault is a way in which the product breaks promises. It fails no seed that it explains, and
// docs/internals/known-faults.md names it. Delete its entry with its fix.
//
// A finding belongs here if it neither loses nor repeats a task. It must also be rarer than one seed in 1,000, or
// lie in the paging of cold tasks or the rotation of keys.
type knownFault struct {
	what     string
	seed     uint64 // that has shown it, at some commit; 0 if none is known
	promises []promise
	explains func(f *findings, o finding) bool // nil: the entry excuses nothing
}

var knownFaults = []knownFault{
	{"a key whose queue runs empty forgets its turns", 131000375, []promise{turnsAreTaken}, besideForgottenKey},
	{"a key or an owner gets a few turns too many with little memory or one slot", 551, []promise{turnsAreTaken}, nil},
	{"a task in a full memory is overtaken by a lower priority", 131000149, []promise{priorityCounts}, waitsInOverflow},
	{"a further blocked task under keep-latest waits for its next read beside a free slot", 0, []promise{workStarts}, nil},
	{"cold children are cancelled late if many parents end on a slow disk", 92000361, []promise{endsWithParent}, nil},
	{"an adopter frees a stopped handler's place at a drain", 131000546, []promise{limitsHold}, besideDrainedOrphan},
	{"an unrecorded expiry before an outage gets the grace", 131000009, []promise{inItsTime}, expiredBeforeOutage},
	{"the trials of bystanders grow until these run one at a time", 0, []promise{workStarts}, nil},
	{"a dependency that Enqueue has not read is deleted during the write", 0, []promise{deletableOnceDone}, nil},
}

// overlaps reports whether a task had a version that is accepted while the task of a finding waited.
func (o finding) overlaps(f *findings, accept func(*storedTask, *version) bool) bool {
	return slices.ContainsFunc(f.history.storedInOrder, func(t *storedTask) bool {
		all := t.mayBe(func(v *version) bool { return accept(t, v) })
		return len(all.within(spans{o.during})) > 0
	})
}

// besideForgottenKey: the queue of the other key has run empty once for each turn that it has had too many.
func besideForgottenKey(f *findings, o finding) bool {
	if o.share == nil {
		return false
	}
	other, empty := o.line, spans{o.during}
	other.key = o.share.otherKey
	// A task that the store has lost in a setback has no later version, and would fill the queue for ever.
	isQueued := func(v *version) bool { return v.state == task.Queued && !v.cold && !v.setBack }
	for _, t := range f.history.storedInOrder {
		if t.line == other {
			empty = empty.without(t.mayBe(isQueued))
		}
	}
	return len(empty) >= o.share.theirs-o.share.own-spareTurns
}

// besideDrainedOrphan: a worker has left another balancer in good order while it ran a cancelled attempt.
func besideDrainedOrphan(f *findings, o finding) bool {
	return slices.ContainsFunc(attemptsOf(o.stories), func(a *attempt) bool {
		adopted := slices.ContainsFunc(f.history.takeovers, func(at moment) bool { return a.from < at && at < a.to })
		return adopted && slices.ContainsFunc(f.history.sessions, func(s *session) bool {
			return s.worker == a.worker && s.balancer != a.delivery.from && a.cancelled < s.leaving && s.leaving < a.to
		})
	})
}

// expiredBeforeOutage: a balancer was in trouble at the deadline, and all were away before that was made up for.
func expiredBeforeOutage(f *findings, o finding) bool {
	return slices.ContainsFunc(o.stories, func(s *story) bool {
		if s.task.ExpireAt.IsZero() {
			return false
		}
		deadline := f.history.at(s.task.ExpireAt)
		return slices.ContainsFunc(f.history.faults, func(trouble *fault) bool {
			if !ofBalancers(trouble) || !trouble.overlaps(span{deadline, deadline}) {
				return false
			}
			for at := deadline; at <= min(trouble.to, deadline+f.plan.FaultTime)+f.plan.Lease; at += time.Second {
				if f.outageAt(at) {
					return true
				}
			}
			return false
		})
	})
}

// waitsInOverflow: while few keys are ready, the searches of all priorities read at once, and no key waits for a read.
// A task that a signal has recalled from the overflow returns to its queue only after its next write.
func waitsInOverflow(f *findings, o finding) bool {
	o.during.from -= f.plan.StoreLatency
	return o.overlaps(f, func(t *storedTask, v *version) bool { return v.overflow && t.id == o.stories[0].id })
}

// known returns the known fault that explains a finding, or nil. Nothing may change the history meanwhile.
func (f *findings) known(o finding) *knownFault {
	for i := range knownFaults {
		if k := &knownFaults[i]; slices.Contains(k.promises, o.promise) && k.explains != nil && k.explains(f, o) {
			return k
		}
	}
	return nil
}
