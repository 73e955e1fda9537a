package task

import (
	"fmt"
	"slices"
)

// After says which tasks a durable task waits for, its dependencies, and how far that wait is.
// Each dependency is a note of the task; After only sums them up. Like Durable, it must not be
// modified.
type After struct {
	// IDs names all dependencies of a task that is being enqueued. Afterwards it has only the
	// first ListedDependencies.
	IDs []string
	// Count is the number of dependencies, and Open of those whose outcome is not in their note.
	// A dependency that has ended the task stays open, so that a retry waits for it again.
	Count, Open int
	// Always runs the task also if dependencies did not succeed.
	Always bool
	// Pipe makes the result of the only dependency the task's payload.
	Pipe bool
	// OmitResults leaves the results out of the inputs.
	OmitResults bool
	// Bytes is what the copied outcomes add to an assignment.
	Bytes int
	// Cause is set if a dependency has ended the task.
	Cause *Cause
}

// Cause is the task at which a failure began.
type Cause struct {
	TaskID          string
	State           State
	Reason, Message string
}

const (
	// MaxDependencies is how many tasks one task may wait for.
	MaxDependencies = 10_000
	// ListedDependencies is how many of their IDs a record has.
	ListedDependencies = 16
	// DependencyBytes is the memory that an open dependency takes, for limits in bytes.
	DependencyBytes = 200
)

// After returns the task's dependencies, or nil.
func (t *Task) After() *After {
	if t.Durable == nil {
		return nil
	}
	return t.Durable.After
}

// Open returns the number of the task's open dependencies.
func (t *Task) Open() int {
	if a := t.After(); a != nil {
		return a.Open
	}
	return 0
}

// SetAfter replaces the After of a durable task. Copies of the task keep the old one.
func (t *Task) SetAfter(a After) {
	both := &struct {
		durable Durable
		after   After
	}{*t.Durable, a}
	both.durable.After, t.Durable = &both.after, &both.durable
}

// Waiting reports whether the task waits for dependencies.
func (r *Record) Waiting() bool { return r.Waits().Has(WaitDependencies) }

// Cause returns why a dependency has ended the task, or nil if none has.
func (r *Record) Cause() *Cause {
	if a := r.After(); a != nil && r.State == Cancelled {
		return a.Cause
	}
	return nil
}

// NeedsInputs reports whether only a worker that takes inputs may get the task.
func (t *Task) NeedsInputs() bool {
	if t.Repeats() {
		return true
	}
	if a := t.After(); a != nil {
		return t.HasSaves || !a.Pipe && !a.OmitResults
	}
	return t.BringsInputs()
}

// BringsInputs reports whether the task has saves, or inputs that have come with it from another balancer.
func (t *Task) BringsInputs() bool { return t.HasSaves || t.ForeignInputs > 0 }

// InputBytes returns what saves and the outcomes of dependencies add to the payload that a worker must accept.
func (t *Task) InputBytes() int {
	n := int(t.ForeignInputs)
	if a := t.After(); a != nil && !a.OmitResults {
		n = a.Bytes
	}
	if t.Durable != nil && t.Durable.Run != nil {
		n += int(t.Durable.Run.Life.Growth)
		if !t.Paged {
			n += t.Durable.Run.Bytes
		}
	}
	return n
}

// Check returns an *InvalidError unless a client may give these dependencies to t.
func (a *After) Check(t *Task) error {
	invalid := func(format string, args ...any) error { return &InvalidError{"after", fmt.Sprintf(format, args...)} }
	switch n := len(a.IDs); {
	case n == 0 || n > MaxDependencies:
		return invalid("names %d tasks; give 1 to %d, and join more in several steps", n, MaxDependencies)
	case a.Pipe && n > 1:
		return invalid("has pipe and names %d tasks; pipe takes the result of one", n)
	case a.Pipe && (a.Always || a.OmitResults):
		return invalid("has pipe beside always or omit_results; pipe needs the result, so give only one of them")
	case a.Pipe && (len(t.Payload) > 0 || t.Blob != nil):
		return invalid("has pipe, and the task has a payload; give one of them, since pipe makes the dependency's result the payload")
	}
	for i, id := range a.IDs {
		if err := CheckID(id); err != nil {
			return invalid("entry %d: %v", i+1, err)
		}
		if id == t.ID {
			return invalid("names %q, the task itself; a task can wait only for earlier ones", id)
		}
	}
	sorted := slices.Sorted(slices.Values(a.IDs))
	for i := 1; i < len(sorted); i++ {
		if sorted[i] == sorted[i-1] {
			return invalid("names %q twice; name each task once", sorted[i])
		}
	}
	return nil
}

// hash writes what two tasks of the same ID must share. IDs must be complete.
func (a *After) hash(write func([]byte)) {
	write([]byte("\xffafter")) // no key of metadata, since it is not UTF-8
	write(fmt.Append(nil, a.Always, a.Pipe, a.OmitResults))
	for _, id := range a.IDs {
		write([]byte(id))
	}
}
