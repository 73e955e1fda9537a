package dispatch

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
)

// The end of a run releases its clean-ups, but a handler may still be in the step that they undo. And a clean-up may
// never have got its name, so that a retry of the run would not wait for it. So the first assignment of a clean-up is
// sent only after a look at the store. That needs no state, and works whichever balancers hold the tasks.

const (
	// cleanUpPatience is how long after the end of its run a clean-up waits for handlers.
	cleanUpPatience = time.Minute
	// The pause between two looks grows with that time.
	firstCleanUpPause, longestCleanUpPause = 50 * time.Millisecond, 2 * time.Second
	// maxEndedRuns bounds endedRuns.
	maxEndedRuns = 8
)

var errHandlerRuns = errors.New("a handler of its run has not returned")

// cleanUpCheck is the part of a fetch for a clean-up.
type cleanUpCheck struct {
	ref    balance.Ref
	parent task.Parent
	id     string
	expiry time.Time

	// These are set by read.
	unnamed bool
	pause   time.Duration // 0: it need not wait
}

// neededCleanUpCheck returns nil unless an assignment is the first of a clean-up. The caller holds d.mu.
func (r *runs) neededCleanUpCheck(e *balance.Effect) *cleanUpCheck {
	if e.Attempt > 1 || e.Task.After == nil {
		return nil
	}
	info, _ := r.d.state.RunInfo(e.Ref)
	if !info.Parent.CleanUp {
		return nil
	}
	return &cleanUpCheck{ref: e.Ref, parent: info.Parent, id: info.ID, expiry: e.Task.Deadline}
}

// read lets a clean-up run if its parent is gone or damaged.
func (c *cleanUpCheck) read(ctx context.Context, d *Dispatcher) error {
	found, err := d.opt.Store.GetMany(ctx, []string{c.parent.ID})
	if err != nil || len(found) == 0 || !c.parent.Is(&found[0]) {
		return unlessDamage(err)
	}
	parent := &found[0]
	if !parent.State.Terminal() { // it was just retried, and the next assignment finds its input outdated
		c.pause = readRetryPause
		return nil
	}
	names, err := d.runs.endedRuns.read(ctx, holder{d}, parent)
	if err != nil {
		return unlessDamage(err)
	}
	_, named := slices.BinarySearch(names.cleanUps, c.id)
	c.unnamed = !named
	waited, left := time.Since(parent.Finished), c.expiry.Sub(d.now())
	if c.unnamed || waited >= min(cleanUpPatience, left) { // it keeps half of its time to live
		return nil
	}
	running, err := d.runs.handlersRun(ctx, parent)
	if running {
		c.pause = min(max(waited/4, firstCleanUpPause), longestCleanUpPause)
	}
	return unlessDamage(err)
}

func unlessDamage(err error) error {
	if isDamage(err) {
		return nil
	}
	return err
}

// handlersRun reports whether a handler of a task may still run, or one of a descendant that ends with it.
func (r *runs) handlersRun(ctx context.Context, t *task.Record) (bool, error) {
	if running, err := r.hasOrphan(ctx, task.OrphanPrefix(t.ID)); running || err != nil {
		return running, err
	}
	return r.childHandlersRun(ctx, t)
}

func (r *runs) childHandlersRun(ctx context.Context, t *task.Record) (bool, error) {
	if !t.HasSaves {
		return false, nil
	}
	if t.Run().Open > 0 {
		names, err := r.endedRuns.read(ctx, holder{r.d}, t)
		if err != nil {
			return false, err
		}
		for ids := range slices.Chunk(names.openChildren, lookStep) {
			if running, err := r.someChildRuns(ctx, ids); running || err != nil {
				return running, err
			}
		}
	}
	return r.hasOrphan(ctx, task.ChildPrefix(t.ID)) // last, since the end of a child may leave one
}

// someChildRuns is for children of a task that has ended. An unfinished one is about to be cancelled.
func (r *runs) someChildRuns(ctx context.Context, ids []string) (bool, error) {
	children, err := r.d.lookups.GetMany(ctx, ids)
	for i := range children {
		switch child := &children[i]; {
		case !child.EndsWithParent():
		case !child.State.Terminal():
			return true, nil
		default:
			if running, err := r.childHandlersRun(ctx, child); running || err != nil {
				return running, err
			}
		}
	}
	return false, err
}

func (r *runs) hasOrphan(ctx context.Context, prefix string) (bool, error) {
	marks, err := r.d.opt.Store.ReadSettings(ctx, task.SettingRange{Kind: task.OrphanMark, From: prefix, Limit: 1})
	return len(marks) > 0 && strings.HasPrefix(marks[0].Name, prefix), err
}

// withholdCleanUp takes an assignment back if it must not be sent, and reports whether it did. The caller holds d.mu.
func (r *runs) withholdCleanUp(f *fetch) bool {
	switch c := f.cleanUp; {
	case c != nil && c.unnamed: // the call that registers it has not returned, so there is nothing to undo
		r.d.undoFetch(r.d.now(), f, errParentEnded, readRetryPause)
		r.d.state.ParentEnded(r.d.now(), []balance.Ref{c.ref})
	case c != nil && c.pause > 0:
		r.d.undoFetch(r.d.now(), f, errHandlerRuns, c.pause)
	default:
		return false
	}
	r.d.settle()
	return true
}

// endedRun has the IDs among the names of a finished task.
type endedRun struct {
	id           string
	finished     time.Time
	attempt      int
	cleanUps     []string // sorted
	openChildren []string
}

// endedRuns keeps those that were read last, so that each of a run's clean-ups need not read all its names.
type endedRuns struct {
	mu     sync.Mutex
	recent [maxEndedRuns]*endedRun
	next   int
}

func (c *endedRuns) read(ctx context.Context, from waits.NoteReader, r *task.Record) (*endedRun, error) {
	c.mu.Lock()
	recent := c.recent
	c.mu.Unlock()
	for _, run := range recent {
		if run != nil && run.id == r.ID && run.finished.Equal(r.Finished) && run.attempt == r.LastAttempt().Number {
			return run, nil
		}
	}
	saves, err := waits.ReadOutline(ctx, from, task.SaveNotes(r.ID), 0)
	if err != nil {
		return nil, err
	}
	if len(saves.Steps) != r.Run().Names { // or the task was deleted meanwhile
		return nil, task.ErrDamagedNotes
	}
	run := &endedRun{id: r.ID, finished: r.Finished, attempt: r.LastAttempt().Number, cleanUps: saves.CleanUpIDs()}
	slices.Sort(run.cleanUps)
	for i, step := range saves.Steps {
		if _, ended := saves.Outcomes[i]; step.Kind == task.ChildStep && !ended {
			run.openChildren = append(run.openChildren, string(step.Value))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recent[c.next], c.next = run, (c.next+1)%maxEndedRuns
	return run, nil
}
