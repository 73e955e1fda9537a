package task

import "slices"

// Retry has the options that choose what a retry repeats. The zero value is a plain retry: the task resumes, and keeps
// all its saved steps and recorded failures.
type Retry struct {
	// From names the step, child task or wait at which the workflow starts again. The retry discards its saved result
	// and everything saved after it, so the handler runs those parts again; see Rewind. The failures that
	// the handler has dealt with before From stay, unless Repeat names them.
	From string
	// DropSignal applies if the retry starts at a step that has received a signal. It deletes that signal, so that the
	// step does not receive it again.
	DropSignal bool
	Repeat     Repeat
}

// FromEnd is a value for Retry.From that resumes a workflow after its last saved step. It exists because a workflow
// with compensating tasks can only be retried with an explicit From. If a step is really named ":end", the value means
// that step.
const FromEnd = ":end"

// IsPlain reports whether the retry just resumes the task, without discarding any saved step or recorded failure.
func (o Retry) IsPlain() bool { return o.From == "" && o.Repeat.IsZero() }

// History has what is needed to plan a retry of a task: its record, saved steps, step failures and child tasks.
type History struct {
	*Record
	// Saves has the task's saved steps, without their results. It is nil for a child task whose steps were not loaded.
	Saves  *Saves
	Failed []FailedStep
	// Children has, by task ID, the histories of the child tasks that still exist and are not known to have succeeded.
	Children map[string]*History
	// Limits restrict what the caller's retry may do.
	Limits RetryLimits
}

// UnsuccessfulChildren returns the IDs of the child tasks for which the parent has not recorded a success.
func (s *Saves) UnsuccessfulChildren() (ids []string) {
	for i := range s.Steps {
		if s.Steps[i].Kind == ChildStep && s.Outcomes[i].State != Succeeded {
			ids = append(ids, string(s.Steps[i].Value))
		}
	}
	return ids
}

// Inside separates the name of a child task from the name of a step in that child, as in "payment > charge".
const Inside = " > "

// RetryPlan describes what a retry repeats, keeps and forgets. The retry itself, a dry run, the permission check and
// the advice in error messages all use this plan. RetryPlan in task.proto describes the fields.
type RetryPlan struct {
	Repeated, NewKeys, ForgottenFailures, MaybeUndone []string
	KeptFailures, KeptChildren                        []string
	BlockedChildren, DeletedChildren                  []string
	CleanUps                                          []string
	Interrupted, Incomplete                           bool
	// Rewind has the changes that the retry makes to the task's saved steps. It is nil if the retry only resumes.
	Rewind *Rewind
	// Unread has the IDs of the finished descendant tasks that the retry resumes, but whose saved steps were not
	// loaded. The plan can't say what happens inside these tasks.
	Unread []string

	// keep is how many of the task's saved steps survive the retry, counted from the first.
	keep int
	cut  journalCut
	// overlap means that steps have run in parallel or inside each other, so the plan may miss effects of the retry.
	overlap bool
	// blocked is the first descendant task that the retry can't resume: the descendant has finished, and its
	// compensating tasks may have undone its steps. blockedAt is an index into Saves.Steps. The child task at that
	// index is either `blocked` itself or an ancestor of `blocked`.
	blocked   *History
	blockedAt int
}

// Plan returns what a retry with these options would do. It returns a *StepError if the options don't fit the task, or
// if the caller's limits forbid the retry.
func (h *History) Plan(o Retry) (*RetryPlan, error) {
	if o.From == "" && h.Run().CleanUps > 0 {
		return nil, h.errNeedsName(o.Repeat)
	}
	if err := h.checkFrom(o.From); err != nil {
		return nil, err
	}
	p := h.effects(o)
	if err := h.checkRepeat(o.Repeat.Steps, p.keep); err != nil {
		return nil, err
	}
	if err := h.checkLimits(o, p); err != nil || o.IsPlain() {
		return p, err
	}
	p.Rewind = h.rewind(o, p)
	if o.DropSignal {
		if err := p.Rewind.DropSignal(h.Saves, o.From); err != nil {
			return nil, err
		}
	}
	steps := slices.DeleteFunc(slices.Clone(o.Repeat.Steps), h.hasUnsuccessfulChild)
	o.Repeat.Steps = slices.Concat(steps, p.cut.repeats)
	return p, p.Rewind.AddRepeat(o.Repeat)
}

// effects computes which steps and child tasks a retry would repeat or keep. It does not validate the options, and
// leaves the plan's field Rewind unset.
func (h *History) effects(o Retry) *RetryPlan {
	steps := h.Saves.Steps
	p := &RetryPlan{keep: h.Saves.namesBefore(o.From), Incomplete: !h.Run().ListsAllFailures()}
	if o.From != "" {
		p.cut, p.MaybeUndone, p.Interrupted = h.cutJournal(o, p.keep), h.Saves.maybeUndone(o.From), h.interrupted()
	}
	for i, step := range steps[:p.keep] {
		if step.Kind != ChildStep {
			continue
		}
		if rewound := o.rewound(step, p.keep, len(steps)); rewound.StaysFailed(p.keep) {
			p.KeptChildren = append(p.KeptChildren, step.Name)
			continue
		}
		if step.StaysFailed(len(steps)) {
			p.ForgottenFailures = append(p.ForgottenFailures, step.Name)
		}
		if p.blocked == nil {
			p.blockedAt = i
		}
		p.continueChild(h, i, "")
	}
	p.forgetNames(h, p.keep, "")
	p.addFailuresAndKeys(h, o)
	p.addCleanUps(h, "")
	p.overlap = !o.IsPlain() && h.stepsOverlapped()
	p.Incomplete = p.Incomplete || p.overlap
	return p
}

// stepsOverlapped reports whether the handler has run steps in parallel, or one inside another. Normally the worker
// tells the balancer so (Run.StepsOverlapped). That report is missing if the worker is of an older release, or the
// attempt was interrupted. So stepsOverlapped also looks for a saved step that was running when another step failed.
func (h *History) stepsOverlapped() bool {
	steps := h.Saves.Steps
	ranDuring := func(f FailedStep) bool {
		first := min(max(f.Names, 0), len(steps))
		later := steps[first:min(first+mostParallel, len(steps))]
		return f.Kept && slices.ContainsFunc(later, func(s Step) bool { return !s.beganAfter(&f) })
	}
	return h.Run().StepsOverlapped || slices.ContainsFunc(h.Failed, ranDuring)
}

// addCleanUps adds to p.CleanUps the compensating tasks of the task h, and of its descendants that have ended without
// success. Each name gets the prefix `path`, such as "payment > ".
func (p *RetryPlan) addCleanUps(h *History, path string) {
	for i, step := range h.Saves.Steps {
		if step.Kind == CleanUp {
			p.CleanUps = append(p.CleanUps, path+step.Name)
		}
		if step.Kind != ChildStep {
			continue
		}
		switch c, _ := h.child(i); {
		case c == nil || !c.State.Terminal():
		case c.Saves != nil:
			p.addCleanUps(c, path+step.Name+Inside)
		case c.Run().CleanUps > 0:
			p.Incomplete = true
		}
	}
}

// child returns the history of the child at this index of h.Saves.Steps, or nil if the child was deleted or has
// succeeded.
func (h *History) child(index int) (_ *History, succeeded bool) {
	c := h.Children[string(h.Saves.Steps[index].Value)]
	if h.Saves.Outcomes[index].State == Succeeded || c != nil && c.State == Succeeded {
		return nil, true
	}
	return c, false
}

// continueChild adds to the plan the effects of resuming a child task where it stopped. The child is at this index of
// the saved steps of its parent h. Each added name gets the prefix `path`, such as "payment > ".
func (p *RetryPlan) continueChild(h *History, index int, path string) {
	name := path + h.Saves.Steps[index].Name
	switch c, succeeded := h.child(index); {
	case succeeded:
	case c == nil:
		p.DeletedChildren = append(p.DeletedChildren, name)
	case c.State.Terminal() && c.Run().CleanUps > 0:
		p.BlockedChildren = append(p.BlockedChildren, name)
		if p.blocked == nil {
			p.blocked = c
		}
	case c.Saves == nil:
		p.Incomplete = true
		if c.State.Terminal() {
			p.Unread = append(p.Unread, c.ID)
		}
	default:
		for i, step := range c.Saves.Steps {
			if step.Kind == ChildStep && !step.StaysFailed(len(c.Saves.Steps)) {
				p.continueChild(c, i, name+Inside)
			}
		}
	}
}

// forgetNames adds to the plan the work that runs again if the retry discards h.Saves.Steps[first:]. Each added name
// gets the prefix `path`, such as "payment > ".
func (p *RetryPlan) forgetNames(h *History, first int, path string) {
	steps := h.Saves.Steps
	for i := first; i < len(steps); i++ {
		name := path + steps[i].Name
		if steps[i].StaysFailed(len(steps)) {
			p.ForgottenFailures = append(p.ForgottenFailures, name)
		}
		switch steps[i].Kind {
		case PlainStep:
			p.Repeated = append(p.Repeated, name)
		case ChildStep:
			c, _ := h.child(i)
			p.replaceChild(c, name)
		default:
		}
	}
}

// replaceChild adds to the plan the work that is repeated if the retry discards the child task c, so that the handler
// starts a new one. c is nil if the child was deleted or has succeeded. If the child's steps are not known, the whole
// child counts as repeated.
func (p *RetryPlan) replaceChild(c *History, name string) {
	if c == nil || c.Saves == nil || c.Run().Life.Number > 0 {
		p.Repeated = append(p.Repeated, name)
		p.Incomplete = p.Incomplete || c != nil
		return
	}
	p.Interrupted = p.Interrupted || c.interrupted()
	p.forgetNames(c, 0, name+Inside)
	for _, f := range c.Failed {
		if f.Kept {
			p.ForgottenFailures = append(p.ForgottenFailures, name+Inside+f.Name)
		}
	}
}

// addFailuresAndKeys adds to the plan what happens to each recorded step failure of the task itself: the step either
// stays failed (KeptFailures) or runs again (ForgottenFailures). It also lists in NewKeys the steps and child tasks
// that get a new idempotency key; see KeySeed.
func (p *RetryPlan) addFailuresAndKeys(h *History, o Retry) {
	rewinds := o.From != ""
	settled := map[string]bool{"": true} // step names already passed to add, which ignores a repeated name
	add := func(name string, getsNewKey bool) {
		if getsNewKey && !settled[name] {
			p.NewKeys = append(p.NewKeys, name)
		}
		settled[name] = true
	}
	for i, step := range h.Saves.Steps {
		hasKey := step.Kind == PlainStep || step.Kind == ChildStep
		add(step.Name, hasKey && i >= p.keep)
	}
	for _, f := range h.Failed {
		switch {
		case !f.Kept:
			add(f.Name, rewinds)
		case p.cut.forgets[f.Name] || o.Repeat.All || slices.Contains(o.Repeat.Steps, f.Name):
			p.ForgottenFailures = append(p.ForgottenFailures, f.Name)
			add(f.Name, rewinds || f.Rewound)
		default:
			p.KeptFailures = append(p.KeptFailures, f.Name)
			add(f.Name, false)
		}
	}
	add(h.FailedIn(), rewinds)
	// A retry with From also gives a new idempotency key to a step that was waiting for its next try when the task
	// ended. Find such a step through its backoff, which the SDK has saved as a sleep named after the step.
	for _, step := range h.Saves.Steps {
		if step.Kind == Sleep {
			add(BackoffStep(step.Name), rewinds)
		}
	}
}

// interrupted reports whether the balancer has ended the task while its handler may have been in a step.
func (r *Record) interrupted() bool {
	wasCutOff := r.State != Failed || r.Reason() == ReasonAttemptTimeout || r.Reason() == ReasonWorkerLost
	if !wasCutOff || len(r.Attempts) == 0 {
		return false
	}
	last := &r.Attempts[len(r.Attempts)-1]
	return last.Failure == nil || !last.Suspended() && last.Failure.Step == ""
}

// FailedIn returns the name of the step or child task whose error has made the task fail, or "".
func (r *Record) FailedIn() string {
	if r.Outcome.Failure == nil {
		return ""
	}
	return r.Outcome.Failure.Step
}

// NeedsChild reports whether the task, if retried without options, would use the outcome of the child with this ID.
func (s *Saves) NeedsChild(id string) bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool {
		return step.Kind == ChildStep && string(step.Value) == id && !step.StaysFailed(len(s.Steps))
	})
}

// KeepsChild reports whether a finished child must stay in the store for as long as its parent r does, even after the
// child's own retention has ended. A retry of r resumes an unsuccessful child from the child's saved steps. If the
// child had been deleted, it would have to start from the beginning.
func (r *Record) KeepsChild(child *Record) bool {
	p := child.Parent()
	isOwn := p != nil && p.Is(r) && !p.LifeEnded(r.Run().Life.Number)
	return isOwn && r.State != Succeeded && RetryableStates.Has(child.State)
}
