// Package steps has the state of a handler that saves steps, starts children and waits; see STEPS in
// worker.proto. A Run answers calls from what the task has saved, and passes the others to a Saver.
package steps

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// The contract's limits.
const (
	maxNames   = 10_000
	maxNameLen = 128
)

// ErrSuspended unwinds a handler.
var ErrSuspended = errors.New("the task is suspended: return this error, and the handler runs again after the wait")

// ErrReturned is the error of a call from a goroutine that has outlived its handler.
var ErrReturned = errors.New("the task's handler has returned: wait for its goroutines first")

// Saver sends a save and blocks until it is answered. An error means that the assignment is over.
type Saver func(*pb.Save) (*pb.Saved, error)

type kind string

const (
	step       kind = "step"
	checkpoint kind = "checkpoint"
	sleep      kind = "sleep"
	child      kind = "child"
)

// entry is what a task has saved under a name.
type entry struct {
	kind  kind
	value []byte
	child *pb.Input
}

// Run is one call of a handler. Its methods may be called concurrently.
type Run struct {
	save Saver
	// strayWait means that a step's function got ErrSuspended for a context other than its own. That
	// does not identify the step, so none that is still running is saved.
	strayWait atomic.Bool

	mu    sync.Mutex
	saved map[string]entry
	used  map[string]bool // in this run
	waits []*pb.Suspend   // that are not over; with one of them, the run is suspended
	// interrupted is why a save got no answer.
	interrupted error
	calls       int           // that have not returned
	idle        chan struct{} // set by End, and closed when calls is 0
	// These decide Ending.Again.
	concurrent, advanced, turnedAway bool
}

// NewRun returns the run of an assignment with these steps and children.
func NewRun(save Saver, steps []*pb.Step, children []*pb.Input) *Run {
	r := &Run{save: save, saved: make(map[string]entry, len(steps)+len(children)), used: map[string]bool{}}
	for _, s := range steps {
		r.keepStep(s)
	}
	for _, c := range children {
		r.keepChild(c)
	}
	return r
}

func (r *Run) keepStep(s *pb.Step) {
	e := entry{kind: step, value: s.GetValue()}
	if s.GetSlept() {
		e.kind = sleep
	} else if s.GetReplace() {
		e.kind = checkpoint
	}
	r.saved[s.GetName()] = e
}

func (r *Run) keepChild(c *pb.Input) { r.saved[c.GetName()] = entry{kind: child, child: c} }

func (r *Run) lookup(name string) (entry, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.saved[name]
	return e, ok
}

// Names returns how many names the task has saved.
func (r *Run) Names() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.saved)
}

type runKey struct{}

// In returns a context for a handler that has no worker.
func (r *Run) In(ctx context.Context) context.Context { return context.WithValue(ctx, runKey{}, r) }

// RunIn returns the run of a context from In, or nil.
func RunIn(ctx context.Context) *Run {
	r, _ := ctx.Value(runKey{}).(*Run)
	return r
}

// call runs f as one call of the handler, which takes these names unless it fails.
func (r *Run) call(ctx context.Context, k kind, names []string, f func() error) error {
	in, depth := scopeOf(ctx)
	err := r.enter(context.Cause(ctx), k, names, in != nil)
	if err == nil {
		defer func() { r.leave(names) }() // also after a panic
		if err = f(); err == nil {
			names = nil
		}
	}
	if errors.Is(err, ErrSuspended) {
		if in != nil {
			in.unwound.Store(true)
		}
		if scopesOnStack() > depth {
			r.strayWait.Store(true)
		}
	}
	return err
}

func (r *Run) enter(ended error, k kind, names []string, inStep bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case len(r.waits) > 0:
		r.turnedAway = true
		return ErrSuspended
	case r.idle != nil:
		return ErrReturned
	case ended != nil:
		return ended
	}
	for _, name := range names {
		if err := r.checkName(name, k); err != nil {
			return err
		}
	}
	for _, name := range names {
		r.used[name] = k != checkpoint
	}
	r.concurrent = r.concurrent || r.calls > 0 && !inStep
	r.calls++
	return nil
}

func (r *Run) checkName(name string, k kind) error {
	e, saved := r.saved[name]
	switch {
	case name == "" || len(name) > maxNameLen || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return Misuse(name, reason.InvalidStep, fmt.Sprintf("a name has 1 to %d bytes of UTF-8, without control characters", maxNameLen))
	case saved && e.kind != k:
		return Misuse(name, reason.StepNameReused, fmt.Sprintf("the task has a %s of this name: give the %s another one", e.kind, k))
	case r.used[name]:
		return Misuse(name, reason.StepNameReused, "the handler has used this name already: in a loop, add the index to it")
	}
	return nil
}

func (r *Run) leave(free []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range free {
		delete(r.used, name)
	}
	if r.calls--; r.calls == 0 && r.idle != nil {
		close(r.idle)
	}
}

// Ending is how a run ends. Unless it is empty, it overrides the handler's result.
type Ending struct {
	// Waits suspend the task.
	Waits []*pb.Suspend
	// Again means that the suspension has stopped another goroutine between two calls. The task
	// should run again at once, because its waits may depend on what that goroutine does next.
	Again bool
	// Interrupted is the error of a Saver.
	Interrupted error
}

// End is called when the handler has returned. If the run is suspended, End blocks until the
// calls of other goroutines have returned, or ctx ends.
func (r *Run) End(ctx context.Context) Ending {
	r.mu.Lock()
	defer r.mu.Unlock()
	idle := make(chan struct{})
	if r.idle = idle; len(r.waits) > 0 && r.calls > 0 {
		r.mu.Unlock()
		select {
		case <-idle:
		case <-ctx.Done():
		}
		r.mu.Lock()
		r.turnedAway = true // their next calls will be
	}
	return Ending{Waits: r.waits, Again: r.concurrent && r.advanced && r.turnedAway, Interrupted: r.interrupted}
}
