package task

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// After a retry from a name, a worker cuts the journal. It keeps a failure if the assignment has the name of the call
// that began after it; see JOURNAL in worker.proto. That name is the failure's anchor. The balancer keeps a failure
// whose anchor is removed or hidden by adding that name to this one assignment, in which no handler runs.

// maxAnchors limits the hidden names in Anchors. The plan names the failures that are forgotten beyond that.
const maxAnchors = 100

// mostParallel bounds the search among the names that follow a failure.
const mostParallel = 100

// Anchors are names that the assignment for the cut has beside those of the task.
type Anchors struct {
	// Names has one in each line.
	Names string
	// Attempt is as in StoredRepeat.
	Attempt int32
}

// PendingCut reports whether the next worker must cut the journal, and returns the anchors for that.
func (r Run) PendingCut() (anchors []string, pending bool) {
	if r.Anchors.Names == "" || r.Anchors.Attempt != r.Journal.Attempt {
		return nil, r.Journal.Outdated
	}
	return strings.Split(r.Anchors.Names, "\n"), true
}

// journalCut is what a retry from a name does to the kept failures of steps.
type journalCut struct {
	// skipped says that the retry removes nothing that the journal mentions.
	skipped bool
	// repeats has those of forgets that the worker must drop by name.
	repeats []string
	// forgets has the names of failed steps.
	forgets map[string]bool
	anchors map[string]bool
}

// cutJournal plans the cut for a retry that keeps so many names.
func (h *History) cutJournal(o Retry, keep int) journalCut {
	c := journalCut{forgets: map[string]bool{}, anchors: map[string]bool{}}
	steps := h.Saves.Steps
	kept := slices.DeleteFunc(slices.Clone(h.Failed), func(f FailedStep) bool { return !f.Kept })
	removesNothing := keep == len(steps) && !h.Saves.hasTimeoutOf(o.From)
	if o.KeepFailures && removesNothing || !h.HasSaves {
		c.skipped = true
		if o.KeepFailures && h.keepsFailureOf(o.From) {
			c.forgets[o.From], c.repeats = true, []string{o.From}
		}
		return c
	}
	order := orderOf(steps[:keep])
	needsNext := o.KeepFailures && !h.Run().ListsAllFailures() // a failure that stays has no sure anchor
	firstForgotten := ""
	for _, f := range kept {
		followed := f.Names < order.end
		switch {
		case f.Names > keep:
			c.forgets[f.Name] = true
		case followed || o.KeepFailures && f.Name != o.From:
			first, sure := order.callsAfter(&f)
			c.forgets[f.Name] = !c.reveal(h.Saves, first) || !c.reveal(h.Saves, sure)
			needsNext = needsNext || sure < 0
		default:
			c.forgets[f.Name], firstForgotten = true, cmp.Or(firstForgotten, f.Name)
		}
	}
	if needsNext && firstForgotten != "" {
		c.anchors[firstForgotten] = true
	} else if needsNext {
		c.anchorRemoved(h, o.From, keep)
	}
	if len(c.anchors) > 0 {
		c.repeatLater(kept, keep, MaxRepeatSteps-len(o.Repeat.Steps)-len(h.Run().PendingRepeat().Steps))
	}
	return c
}

// repeatLater drops the failures behind the kept names one by one. An anchor may have begun again in an earlier retry,
// and would then keep these too.
func (c *journalCut) repeatLater(failed []FailedStep, keep, most int) {
	for _, f := range failed {
		if f.Names > keep && len(c.repeats) < most {
			c.repeats = append(c.repeats, f.Name)
		}
	}
}

// reveal adds the name with an index, unless that is -1, if Step.Restart may hide it. It reports whether there was room.
func (c *journalCut) reveal(saves *Saves, index int) bool {
	if index < 0 || !saves.Steps[index].Kind.StartsTask() || saves.Outcomes[index].State == Succeeded {
		return true
	}
	name := saves.Steps[index].Name
	if len(c.anchors) < maxAnchors {
		c.anchors[name] = true
	}
	return c.anchors[name]
}

// anchorRemoved adds the first removed name, and the calls after it up to a sure one.
func (c *journalCut) anchorRemoved(h *History, from string, keep int) {
	c.anchors[callOf(from)] = true
	steps, next := h.Saves.Steps, keep
	for next < len(steps) && !steps[next].isSureAnchor() {
		c.reveal(h.Saves, next)
		next++
	}
	failed := slices.IndexFunc(h.Failed, func(f FailedStep) bool { return f.Kept && keep < f.Names && f.Names <= next })
	switch {
	case next == keep:
	case failed >= 0:
		c.anchors[h.Failed[failed].Name] = true
	case next < len(steps):
		c.anchors[callOf(steps[next].Name)] = true
	case h.FailedIn() != "":
		c.anchors[h.FailedIn()] = true
	}
}

// isSureAnchor reports whether all SDKs take such a call for one. Go's skips checkpoints, and TypeScript's clean-ups.
func (s *Step) isSureAnchor() bool { return s.Kind != Checkpoint && s.Kind != CleanUp }

// callOrder finds the calls among some names. The sleeps that an SDK adds are none.
type callOrder struct {
	steps []Step
	// begun has the indices of all calls but checkpoints, and sure those with isSureAnchor.
	begun, sure []int
	// end is the index after the last call.
	end int
}

func orderOf(steps []Step) callOrder {
	order := callOrder{steps: steps}
	for i, s := range steps {
		if s.Kind == Sleep && callOf(s.Name) != s.Name {
			continue
		}
		order.end = i + 1
		if s.Kind != Checkpoint {
			order.begun = append(order.begun, i)
		}
		if s.isSureAnchor() {
			order.sure = append(order.sure, i)
		}
	}
	return order
}

// callsAfter returns the first of begun and of sure that have begun after a failure; -1 for none.
func (o *callOrder) callsAfter(f *FailedStep) (first, sure int) {
	search := func(calls []int) int {
		at, _ := slices.BinarySearch(calls, f.Names)
		for _, i := range calls[at:min(at+mostParallel, len(calls))] {
			if o.steps[i].beganAfter(f) {
				return i
			}
		}
		return -1
	}
	return search(o.begun), search(o.sure)
}

// beganAfter is for a name that was saved after a failure. A step may have run beside the failed one, or around it.
func (s *Step) beganAfter(f *FailedStep) bool {
	const jitter = 20 * time.Millisecond
	return s.Kind != PlainStep || s.Attempt != f.Attempt || !s.Ended.Add(jitter-s.Took).Before(f.Reported)
}

// callOf returns the call for whose tries or timeout an SDK has added a sleep. It returns any other name as it is.
func callOf(name string) string {
	if m := timeoutName.FindStringSubmatch(name); m != nil {
		return m[1]
	}
	return cmp.Or(BackoffStep(name), name)
}

func (h *History) keepsFailureOf(name string) bool {
	return slices.ContainsFunc(h.Failed, func(f FailedStep) bool { return f.Kept && f.Name == name })
}

// applyTo stores the cut in a run whose Names are rewound, and returns the notes of its FailureLog.
func (c *journalCut) applyTo(run *Run, o Retry) []Note {
	if !c.skipped && run.Journal.Records > 0 {
		run.Anchors = Anchors{}
		if len(c.anchors) > 0 {
			run.Anchors = Anchors{strings.Join(slices.Sorted(maps.Keys(c.anchors)), "\n"), run.Journal.Attempt}
		}
		// An older balancer that adopts the task knows no anchors. It must then keep all failures rather than too few.
		run.Journal.Outdated = !o.KeepFailures || len(c.anchors) == 0
	}
	forgotten := slices.DeleteFunc(slices.Sorted(maps.Keys(c.forgets)), func(name string) bool { return !c.forgets[name] })
	return slices.Concat(run.Failures.addRepeatsAfter(run.Names+1), run.Failures.AddRepeats(forgotten))
}
