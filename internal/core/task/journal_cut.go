package task

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// A workflow saves each call that its handler makes: a step, a child task, a sleep and so on. It also has a run
// journal, a log with the step failures that the handler has caught. A retry from a chosen call (Retry.From) removes
// that call and all later ones, so the run journal must be shortened to match. This is called the cut. Only an SDK can
// read the run journal. So the balancer assigns the task to a worker once just for the cut, without running the
// handler; see JOURNAL in worker.proto.
//
// That assignment does not say where the retry starts. It only lists the names of the calls that stay saved, except for
// child tasks that must start again. So for each failure in the run journal, the worker looks up the first call that
// began after the failure. The name of that call is the failure's anchor. If the list has the anchor, the retry starts
// after the failure, and the worker keeps the failure. The balancer therefore adds any missing anchor of a failure that
// must stay, for this one assignment.
//
// For example:
//
//  1. A handler saves the step "reserve", and catches the failure of the step "bank". It then registers the clean-up
//     "undo" (a compensating task), and saves the steps "invoice" and "ship". Later the run fails.
//  2. An operator retries the run from "undo". Only "reserve" stays saved. A worker would now find
//     no call after "bank" and drop that failure, so the handler would call the bank again.
//  3. cutJournal therefore adds "undo" to the list. The TypeScript SDK skips clean-ups, and takes "invoice" for the
//     next call, so cutJournal adds that name too. It does not need "ship".
//  4. The next assignment lists "reserve" and the two anchors. The worker cuts the run journal, keeps the failure of
//     "bank", and gives the task back.
//  5. The following assignment lists only "reserve". The handler gets the saved error of "bank", and makes the calls
//     "undo", "invoice" and "ship" again.

// maxAnchors limits the number of names in Anchors. After a retry, a worker keeps a recorded step failure only if it
// gets the name of the following step. If Anchors has no room for that name, the failure is dropped, and the failed
// step runs again. RetryPlan.ForgottenFailures lists such steps.
const maxAnchors = 100

// mostParallel limits the search for the first step that began after a step failure, to this many saved steps. A search
// is needed because a step that was saved after the failure may have begun before it, in parallel with the failed step.
const mostParallel = 100

// Anchors keeps a retry of a workflow from running a failed step again. Say that the step "bank" has failed, and the
// handler has gone on to "invoice". A retry from "invoice" deletes that step. The worker then sees no saved step after
// "bank", and would resume at "bank". To prevent that, the balancer stores the name "invoice" here, and sends it to the
// worker as if the step were still saved.
type Anchors struct {
	// Names has, for each failed step that the retry must not repeat, the name of the step that ran next. The names are
	// separated by newlines.
	Names string
	// Attempt serves to detect that Names is stale. The retry sets it to the number of the last attempt that wrote to
	// the run journal (the workflow's log of step failures). Names applies until a later attempt writes there.
	Attempt int32
}

// PendingCut reports whether a retry has removed saved steps, so that the next worker must shorten the workflow's log
// of step failures to match. `anchors` names steps that the worker should treat as still saved meanwhile, so that it
// does not drop too many failures; see Anchors.
func (r Run) PendingCut() (anchors []string, pending bool) {
	if r.Anchors.Names == "" || r.Anchors.Attempt != r.Journal.Attempt {
		return nil, r.Journal.Outdated
	}
	return strings.Split(r.Anchors.Names, "\n"), true
}

// journalCut describes how a retry from a chosen step changes the run journal, the log of a workflow's caught step
// failures: which failures are dropped, and what the worker must be told so that it keeps the others.
type journalCut struct {
	// skipped is true if no worker needs to shorten the workflow's log of failures, since the retry deletes no saved
	// step.
	skipped bool
	// repeats names the failed steps that the worker is explicitly told to run again.
	repeats []string
	// forgets is true for each step whose recorded failure the retry drops, so that the step runs again.
	forgets map[string]bool
	anchors map[string]bool
}

// cutJournal decides which recorded step failures survive a retry that removes all but the first `keep` saved steps.
func (h *History) cutJournal(o Retry, keep int) journalCut {
	c := journalCut{forgets: map[string]bool{}, anchors: map[string]bool{}}
	steps := h.Saves.Steps
	kept := slices.DeleteFunc(slices.Clone(h.Failed), func(f FailedStep) bool { return !f.Kept })
	removesNothing := keep == len(steps) && !h.Saves.hasTimeoutOf(o.From)
	if removesNothing || !h.HasSaves {
		c.skipped = true
		if h.keepsFailureOf(o.From) {
			c.forgets[o.From], c.repeats = true, []string{o.From}
		}
		return c
	}
	order := orderOf(steps[:keep])
	// A worker keeps a recorded failure only if it gets the name of the step that followed. needsNext is true if the
	// retry removes that step for a failure that must stay, so the name must be added to c.anchors. The loop below
	// looks for such a failure, but it sees only those in the balancer's own list. If that list is incomplete,
	// assume that there is such a failure.
	needsNext := !h.Run().ListsAllFailures()
	firstForgotten := ""
	for _, f := range kept {
		followed := f.Names < order.end
		switch {
		case f.Names > keep:
			c.forgets[f.Name] = true
		case followed || f.Name != o.From:
			first, universal := order.callsAfter(&f)
			c.forgets[f.Name] = !c.reveal(h.Saves, first) || !c.reveal(h.Saves, universal)
			needsNext = needsNext || universal < 0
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

// repeatLater makes sure that the steps that failed after the retry's starting point run again. It adds them to
// c.repeats, until that list has `most` names.
//
// The worker usually drops such failures by itself. But it keeps every failure whose next step is named in c.anchors,
// and an earlier retry can leave a name in the run journal twice. For example, the run journal reads "a failed, ship, b
// failed, ship". The anchor "ship" is meant to keep the failure of a, but would also keep that of b.
func (c *journalCut) repeatLater(failed []FailedStep, keep, most int) {
	for _, f := range failed {
		if f.Names > keep && len(c.repeats) < most {
			c.repeats = append(c.repeats, f.Name)
		}
	}
}

// reveal makes sure that the worker gets the name of the saved step at this index. The name tells the worker that the
// workflow has got past the failure before that step, so that the failed step must not run again.
//
// The balancer sends most names anyway. But it may leave out a step that has started an unsuccessful child task, so
// that the child starts again (Step.Restart). reveal adds such a name to c.anchors, the extra names to send.
//
// reveal returns false if c.anchors has no room for the name. It does nothing for an index of -1.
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

// anchorRemoved keeps a retry from repeating the failed steps just before its starting point. The retry deletes all
// steps from that point on, so the worker could not tell that the workflow has got past those failures. anchorRemoved
// therefore adds the first deleted step to the names that the worker gets (c.anchors).
//
// Some SDKs don't count checkpoints or compensating tasks as steps. If the first deleted step is one of those,
// anchorRemoved also adds the names that these SDKs look for instead, up to the next regular step.
func (c *journalCut) anchorRemoved(h *History, from string, keep int) {
	c.anchors[callOf(from)] = true
	steps, next := h.Saves.Steps, keep
	for next < len(steps) && !steps[next].anchorsInEverySDK() {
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

// anchorsInEverySDK reports whether all SDKs count s as a step when they look for the step that followed a recorded
// failure. The Go SDK skips checkpoints in that search, and the TypeScript SDK skips clean-ups (compensating tasks).
func (s *Step) anchorsInEverySDK() bool { return s.Kind != Checkpoint && s.Kind != CleanUp }

// callOrder indexes a workflow's saved steps, to find the step that followed a failure. It leaves out the sleeps that
// an SDK adds on its own for a backoff or a timeout.
type callOrder struct {
	steps []Step
	// begun and universal are lists of indices into `steps`. `begun` leaves out checkpoints. `universal` also leaves
	// out compensating tasks, and so has only the entries that every SDK counts as steps.
	begun, universal []int
	// end is one more than the index of the last step, not counting the sleeps that an SDK has added.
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
		if s.anchorsInEverySDK() {
			order.universal = append(order.universal, i)
		}
	}
	return order
}

// callsAfter finds the first saved step that began after the failure f. It returns two indices, because the SDKs differ
// in what they count as a step: `first` skips checkpoints, and `universal` also skips compensating tasks. An index is
// -1 if no step is found.
func (o *callOrder) callsAfter(f *FailedStep) (first, universal int) {
	search := func(calls []int) int {
		at, _ := slices.BinarySearch(calls, f.Names)
		for _, i := range calls[at:min(at+mostParallel, len(calls))] {
			if o.steps[i].beganAfter(f) {
				return i
			}
		}
		return -1
	}
	return search(o.begun), search(o.universal)
}

// beganAfter reports whether s, which was saved after the failure f, also began after f. A step may have begun earlier,
// if it ran in parallel with the failed step or enclosed it.
func (s *Step) beganAfter(f *FailedStep) bool {
	const jitter = 20 * time.Millisecond
	return s.Kind != PlainStep || s.Attempt != f.Attempt || !s.Ended.Add(jitter-s.Took).Before(f.Reported)
}

// callOf returns the name of the step to which a generated sleep belongs: SDKs save a step's backoff or timeout as a
// sleep with a derived name. callOf returns any other name unchanged.
func callOf(name string) string {
	if m := timeoutName.FindStringSubmatch(name); m != nil {
		return m[1]
	}
	return cmp.Or(BackoffStep(name), name)
}

func (h *History) keepsFailureOf(name string) bool {
	return slices.ContainsFunc(h.Failed, func(f FailedStep) bool { return f.Kept && f.Name == name })
}

// applyTo updates a retried workflow's state, so that the next worker drops the right step failures from the run
// journal (the workflow's replay log). The caller must already have set run.Names to the number of steps that the retry
// keeps. The caller must also store the returned notes, which mark the same failures as dropped in the balancer's own
// list (FailureLog).
func (c *journalCut) applyTo(run *Run) []Note {
	if !c.skipped && run.Journal.Records > 0 {
		run.Anchors = Anchors{}
		if len(c.anchors) > 0 {
			run.Anchors = Anchors{strings.Join(slices.Sorted(maps.Keys(c.anchors)), "\n"), run.Journal.Attempt}
		}
		// Outdated asks the next worker to shorten the run journal. Anchors asks for the same, but also says which
		// failures must stay.
		run.Journal.Outdated = len(c.anchors) == 0
	}
	forgotten := slices.DeleteFunc(slices.Sorted(maps.Keys(c.forgets)), func(name string) bool { return !c.forgets[name] })
	return slices.Concat(run.Failures.addRepeatsAfter(run.Names+1), run.Failures.AddRepeats(forgotten))
}
