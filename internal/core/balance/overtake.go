package balance

import (
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// overtaking extends task.KeepLatest to the tasks that are only in the store: cold ones, and those of a
// journal that is being loaded. No task waits for these. A task that starts leaves a mark instead (see
// task.OvertakingMark), and each page of tasks is compared with the marks of its keys:
//
//	lookup := s.LookUpStarts(records)
//	lookup.Found(store.ReadSettings(lookup.Names))
//	s.Restore(…)                    // or Adoption.Add, or Loaded; these cancel the overtaken tasks
//	lookup.End()
type overtaking struct {
	// journals are those that the balancer holds. It is empty if the store has none, or while they are unknown.
	journals []uint32
	// loading says that only some tasks of a journal are in memory.
	loading bool
	// unwritten has the marks that the store may not have yet, by name; writing has those of the present write.
	unwritten, writing map[string]task.Start
	// lookups are those that have not ended. Each gets the marks that are made meanwhile.
	lookups []*StartLookup
}

// StartLookup holds the overtaking marks for a page of stored tasks.
type StartLookup struct {
	// Names are those of the marks to read, sorted. If there are none, the store need not be asked.
	Names []string

	starts map[string]task.Start // by name
	of     *overtaking
}

// SetHeldJournals names the journals that the balancer holds, and says whether one of them is being loaded.
func (s *State) SetHeldJournals(journals []uint32, loading bool) {
	s.overtaking.journals = journals
	s.overtaking.loading = loading
}

// LookUpStarts begins the lookup for a page of stored tasks. Call it before the marks are read.
func (s *State) LookUpStarts(page []*task.Record) *StartLookup {
	o := &s.overtaking
	l := &StartLookup{starts: map[string]task.Start{}, of: o}
	for _, r := range page {
		if s.mayBeOvertaken(r) {
			l.Names = append(l.Names, task.OvertakingNames(r)...)
		}
	}
	slices.Sort(l.Names)
	l.Names = slices.Compact(l.Names)
	maps.Copy(l.starts, o.writing)
	maps.Copy(l.starts, o.unwritten)
	o.lookups = append(o.lookups, l)
	return l
}

// Found takes the marks that the store has returned for Names.
func (l *StartLookup) Found(marks []task.Setting) {
	for i := range marks {
		if _, hasNewer := l.starts[marks[i].Name]; !hasNewer {
			l.starts[marks[i].Name], _ = task.ParseStart(&marks[i])
		}
	}
}

// End ends the lookup, once its page is added or given up.
func (l *StartLookup) End() {
	l.of.lookups = slices.DeleteFunc(l.of.lookups, func(other *StartLookup) bool { return other == l })
}

// mayBeOvertaken reports whether a stored task competes with the others of its key. One with saves continues.
func (s *State) mayBeOvertaken(r *task.Record) bool {
	f := s.functions[r.Function]
	return f != nil && f.keepsLatest() && !r.HasSaves
}

// overtaker returns the ID of a newer task of its key that has started while r was only in the store, or "".
func (o *overtaking) overtaker(r *task.Record) string {
	if len(o.lookups) == 0 {
		return ""
	}
	for _, name := range task.OvertakingNames(r) {
		for _, l := range o.lookups {
			if start, found := l.starts[name]; found && start.Overtakes(r) {
				return start.TaskID
			}
		}
	}
	return ""
}

// concerns reports whether a task of f that starts may have older rivals that are only in the store.
func (o *overtaking) concerns(f *function) bool { return len(f.shelves) > 0 || o.loading }

// mark returns the marks of a task that starts, one for each journal.
func (o *overtaking) mark(t *task.Task, since time.Time, seq uint64) (marks []*task.Setting) {
	journals := o.journals
	if len(journals) == 0 {
		journals = []uint32{0}
	}
	if o.unwritten == nil {
		o.unwritten = map[string]task.Start{}
	}
	start := task.Start{TaskID: t.ID, Since: task.ListTime(since), Seq: seq}
	for _, journal := range journals {
		mark := task.OvertakingMark(t, journal, since, seq)
		marks = append(marks, mark)
		o.unwritten[mark.Name] = start
		for _, l := range o.lookups {
			l.starts[mark.Name] = start
		}
	}
	return marks
}

// beginWrite notes that the marks so far are part of the next write, and of each one after it until one succeeds.
func (o *overtaking) beginWrite() {
	if o.writing == nil {
		o.writing = o.unwritten
	} else {
		maps.Copy(o.writing, o.unwritten)
	}
	o.unwritten = nil
}

// written notes that the store has the marks of the last beginWrite.
func (o *overtaking) written() { o.writing = nil }

// MustStore reports whether a submitted task of the function must be made durable. When it starts, it
// cancels the older cold tasks of its key, so a crash must not lose it.
func (s *State) MustStore(function string) bool {
	f := s.functions[function]
	return f != nil && f.keepsLatest() && len(f.shelves) > 0
}

// overtakeStored is for a rival that starts. It leaves the marks that cancel its older rivals in the store.
func (s *State) overtakeStored(now time.Time, r *rival) {
	e := r.entry
	if e.d == nil || !s.overtaking.concerns(e.fn) {
		return
	}
	if e.task.Durable.Submitted { // its caller must not take the cancelled tasks along by leaving
		s.acknowledge(e)
	}
	for _, mark := range s.overtaking.mark(&e.task, s.newestSince(now, r), r.follows) {
		s.marks.put(task.Change{Setting: mark})
	}
}

// newestSince returns when a rival became the newest of its key, by the wall clock.
func (s *State) newestSince(now time.Time, r *rival) time.Time {
	if r.retried {
		return s.Wall(now)
	}
	return s.Wall(s.mayRunSince(now, r.entry))
}

// cancelIfOvertaken is for a task that was just restored from r. If it runs, its attempt may finish.
func (s *State) cancelIfOvertaken(now time.Time, e *entry, r *task.Record) {
	if !s.mayBeOvertaken(r) {
		return
	}
	by := s.overtaking.overtaker(r)
	switch {
	case by == "":
	case e.waiting():
		s.cancelReplaced(now, e, by)
	default:
		e.replaced = true
		s.changes.touch(e)
		s.leaveRivals(e)
	}
}
