package balance

import (
	"errors"
	"fmt"
	"slices"
)

// check verifies the counts of the shelves, and that each queued one has its placeholder.
func (pg *Pager) check() error {
	indexed := 0
	for _, e := range pg.core.tasks.entries {
		indexed += btoi(e.isUnsettled() && e.d.cold != nil)
	}
	if indexed != pg.indexed {
		return fmt.Errorf("%d tasks in memory are counted as on a shelf; there are %d", pg.indexed, indexed)
	}
	skipped := 0
	for _, sh := range pg.overflows {
		skipped += len(sh.search.skipped)
	}
	if skipped != pg.skippedKeys {
		return fmt.Errorf("%d skipped keys are counted; there are %d", pg.skippedKeys, skipped)
	}
	tasks, shelves, keyShelves, overflows := 0, 0, 0, 0
	for sh := range pg.eachShelf {
		if err := pg.checkShelf(sh); err != nil {
			return fmt.Errorf("shelf %+v: %w", sh.name, err)
		}
		tasks += sh.tasks
		shelves++
		keyShelves += btoi(ofKey(sh.name))
		overflows += btoi(sh.name.Key == overflowKey)
	}
	if tasks != pg.tasks || shelves != pg.shelves || keyShelves != pg.keyShelves || overflows != len(pg.overflows) {
		return fmt.Errorf(
			"%d cold tasks on %d shelves, %d of keys and %d overflows are counted; there are %d, %d, %d and %d",
			pg.tasks, pg.shelves, pg.keyShelves, len(pg.overflows), tasks, shelves, keyShelves, overflows)
	}
	return nil
}

func (pg *Pager) checkShelf(sh *shelf) error {
	switch {
	case sh.tasks < 0 || sh.bytes < 0 || sh.tasks == 0 && sh.name.Key != overflowKey:
		return fmt.Errorf("it has %d tasks with %d bytes", sh.tasks, sh.bytes)
	case (sh.placeholder == nil) != (sh.name.Delayed() || sh.name.OfLine()) ||
		sh.placeholder != nil && sh.placeholder.key == nil:
		return errors.New("only queued tasks have a placeholder, and that is in a queue")
	case sh.name.OfLine() && !sh.wanted && !sh.hasLead(1):
		return errors.New("its first task is next, and will not be read")
	case sh.wanted != (slices.Contains(pg.wanted, sh) || pg.read != nil && slices.Contains(pg.read.shelves, sh)):
		return errors.New("it is wanted, and will not be read, or the reverse")
	case sh.search != nil:
		return sh.search.check()
	}
	return nil
}

// check verifies that the search has learned of each change of its keys.
func (s *overflowSearch) check() error {
	for key := range s.skipped {
		k := s.findKey(key)
		hungry := k == nil || s.isHungry(k)
		if hungry != (s.hungry[key] != nil) {
			return fmt.Errorf("key %q is hungry and not listed so, or the reverse", key)
		}
	}
	ready := 0
	for _, k := range s.shelf.placeholder.key.owner.byKey {
		ready += btoi(!s.shelf.fn.queue.keyClosed(k) && s.queued(k) > 0)
	}
	if ready != s.ready() {
		return fmt.Errorf("%d keys are counted as ready; there are %d", s.ready(), ready)
	}
	return nil
}

// awaitsRead reports whether a read will end with the assignment of the tasks of f. Until then, those
// that a placeholder has held up may wait although the turn has moved on.
func (f *function) awaitsRead() bool {
	for _, sh := range f.shelves {
		if sh.wanted && sh.name.Key != overflowKey {
			return true
		}
	}
	return false
}

// gaveUpID reports whether a cold task has taken the ID of a submitted one; see load.
func (e *entry) gaveUpID() bool { return e.d == nil && e.task.FreshID && !e.task.OwnID }

// standsForShelf reports whether e is the placeholder of an open shelf.
func (e *entry) standsForShelf() bool {
	if !e.isPlaceholder() || e.fn == nil {
		return false
	}
	sh := e.fn.shelves[e.queueShelf()]
	return sh != nil && sh.placeholder == e
}

// addCold adds the cold tasks that e stands for, beyond itself.
func (l *backlog) addCold(e *entry) {
	if e.standsForShelf() {
		sh := e.fn.shelves[e.queueShelf()]
		l.len += sh.beyondPlaceholder()
		l.bytes += sh.bytes
	}
}
