// Package quota counts the unfinished tasks of each owner, and compares that with the owner's limits.
// Without authentication, tasks have no owner and no quota.
package quota

import "fmt"

// Limits limit the tasks of one owner that have no outcome: waiting or running, durable or not. 0 means
// no limit.
type Limits struct {
	Tasks int
	Bytes int // counted by task.Bytes, and the results that were copied for them
	// Soft lets such copies exceed Bytes. Otherwise the task fails whose copy does not fit.
	Soft bool
}

// Usage counts the tasks of one owner that have no outcome, and their bytes.
type Usage struct{ Tasks, Bytes int }

// Table holds the limits of the owners and their use of them. The zero Table limits nothing.
type Table struct {
	usage    map[string]*Usage // of exactly those owners that have tasks
	defaults Limits
	named    map[string]Limits // of the owners without the default ones
}

// SetLimits sets the limits of the named owners, and the default ones of all others. A name that ends
// with a slash is for each owner that begins with it. Existing tasks beyond a limit stay.
func (t *Table) SetLimits(defaults Limits, named map[string]Limits) {
	t.defaults, t.named = defaults, named
}

// LimitsOf returns the limits of an owner.
func (t *Table) LimitsOf(owner string) Limits {
	if l, named := t.named[owner]; named {
		return l
	}
	for i := range len(owner) {
		if owner[i] == '/' {
			if l, named := t.named[owner[:i+1]]; named {
				return l
			}
		}
	}
	return t.defaults
}

// UsageOf returns what an owner has now.
func (t *Table) UsageOf(owner string) Usage {
	if u := t.usage[owner]; u != nil {
		return *u
	}
	return Usage{}
}

// Owners returns how many owners have tasks.
func (t *Table) Owners() int { return len(t.usage) }

// Add counts tasks and bytes of an owner; negative numbers remove them.
func (t *Table) Add(owner string, tasks, bytes int) {
	if owner == "" {
		return
	}
	u := t.usage[owner]
	if u == nil {
		if t.usage == nil {
			t.usage = map[string]*Usage{}
		}
		u = &Usage{}
		t.usage[owner] = u
	}
	u.Tasks += tasks
	u.Bytes += bytes
	if u.Tasks == 0 {
		delete(t.usage, owner)
	}
}

// NotesExceed reports whether an owner has no room for more bytes in the notes of a task that it has already.
// It also returns the limit.
func (t *Table) NotesExceed(owner string, more int) (limit int, exceeds bool) {
	if owner == "" {
		return 0, false
	}
	l := t.LimitsOf(owner)
	return l.Bytes, l.Bytes > 0 && !l.Soft && t.UsageOf(owner).Bytes+more > l.Bytes
}

// ChildExceeds is like NotesExceed, for a child. Runs must go on to free their bytes, so they may use twice the limit.
func (t *Table) ChildExceeds(owner string, more int) (limit int, exceeds bool) {
	if owner == "" {
		return 0, false
	}
	limit = t.LimitsOf(owner).Bytes
	return limit, limit > 0 && t.UsageOf(owner).Bytes+more-limit > limit
}

// StepsExceed is ChildExceeds for steps, which a Soft limit never refuses.
func (t *Table) StepsExceed(owner string, more int) (limit int, exceeds bool) {
	limit, exceeds = t.ChildExceeds(owner, more)
	return limit, exceeds && !t.LimitsOf(owner).Soft
}

// Check verifies that the counts are those of another Table, to which the caller has added all tasks anew.
func (t *Table) Check(recounted *Table) error {
	for owner, u := range t.usage {
		if want := recounted.UsageOf(owner); *u != want {
			return fmt.Errorf("%+v is counted for owner %q, who has %+v", *u, owner, want)
		}
	}
	if t.Owners() != recounted.Owners() {
		return fmt.Errorf("%d owners are known, %d have tasks", t.Owners(), recounted.Owners())
	}
	return nil
}
