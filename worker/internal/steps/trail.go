package steps

import (
	"slices"

	"reparto/worker/internal/journal"
)

// trail compares a rehearsal with the pass before it. A handler may keep the result of == for later, so the next
// call alone does not show that it has understood a copy. The run's mutex guards it.
//
// A child's payload that differs may depend on the copy, or have the time in it. A second rehearsal tells which:
// only the former stays the same there.
type trail struct {
	// made has the calls of this pass, without checkpoints.
	made []*call
	// copies are the failures that this pass has replayed, without those that are done with their rehearsals.
	copies []*received

	// The other fields are set only in a rehearsal.

	// of is the failure whose entry had the trail.
	of *received
	// expected is that trail, with the contents of this pass, and index has the positions in it.
	expected []journal.Call
	index    map[journal.ID]int
	// missing has the expected calls that this pass has not made.
	missing map[journal.ID]bool
	// second means that an earlier rehearsal has found other contents, and differs that this one is the first to.
	second, differs bool
	// differsAlike means that this rehearsal has found one of those contents again.
	differsAlike bool
}

// expect makes this pass the rehearsal of the one in which f was new.
func (t *trail) expect(f *received, calls []journal.Call) {
	t.of, t.expected, t.index, t.missing = f, slices.Clone(calls), map[journal.ID]int{}, map[journal.ID]bool{}
	for i, c := range calls {
		t.index[c.ID], t.missing[c.ID] = i, true
		t.second = t.second || c.Differed
	}
	for _, c := range t.made {
		t.compare(c)
	}
}

// add notes a call, and reports whether it was missing.
func (t *trail) add(c *call) bool {
	if c.kind == checkpoint {
		return false
	}
	t.made = append(t.made, c)
	return t.compare(c)
}

func (t *trail) compare(c *call) (wasMissing bool) {
	if !t.missing[c.id] {
		return false
	}
	delete(t.missing, c.id)
	before := &t.expected[t.index[c.id]]
	if before.Content == c.content {
		t.differsAlike = t.differsAlike || before.Differed
	} else if !t.second {
		before.Content, before.Differed, t.differs = c.content, true, true
	}
	return true
}

// expects reports whether the pass before has made a call, too.
func (t *trail) expects(c *call) bool {
	_, expected := t.index[c.id]
	return expected
}

// callsAfter returns the calls that have followed a failure, and that a replay makes again.
func (r *Run) callsAfter(f *received) (calls []journal.Call) {
	for _, c := range r.trail.made {
		if c.made > f.at && !r.insideEnded(c) {
			calls = append(calls, journal.Call{ID: c.id, Content: c.content})
		}
	}
	return calls
}

// misleading returns the copies that may be why this rehearsal differs so far from the pass before.
func (r *Run) misleading() []*received {
	t := &r.trail
	if r.resumed || r.failures.diverged || len(t.missing) == 0 && !t.differs && !t.differsAlike {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.copies), func(f *received) bool { return f.replay.copy.Recognized() })
}

// judgeRehearsal is called when the handler ends or would begin something new. If a copy may have misled it, this
// pass must not go on.
func (r *Run) judgeRehearsal() {
	t, suspects := &r.trail, r.misleading()
	if len(suspects) == 0 || len(t.missing) > 0 || t.differsAlike {
		r.distrust(suspects)
		return
	}
	r.keepForRehearsal(t.of, t.expected, r.failures.postponed)
	r.failures.diverged, r.failures.postponed = true, nil
}
