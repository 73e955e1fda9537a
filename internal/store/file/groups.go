package file

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/listing"
)

// The groups are the indexes of unfinished tasks by state, key and owner. They would add a third to the
// cost of each task, so the store has them only while it has a backlog: cold tasks, or more than a
// listing can read at once. A Write adds or drops them as a whole.

const (
	// maxUngrouped is how many unfinished tasks a store without groups has at most.
	maxUngrouped = 4096
	// groupsReview is after how many changes a store with groups looks whether its backlog is gone.
	groupsReview = 4 * maxUngrouped
	// noGroups is the value of groupedKey in a store without groups.
	noGroups = "-"
)

// groups says whether the writes keep up the groups. The store's token guards it.
type groups struct {
	known      bool // else the fields must be read: the last change of them may not have been committed
	absent     bool
	unfinished int // about how many tasks are, while the groups are absent
	changes    int // since the last review
}

func isGroup(x *listing.Range) bool {
	return !x.Finished && (x.State != task.None || x.Key != "" || x.Owner != "")
}

// adjustGroups adds or drops the groups. It must precede the changes of the Write.
func (w *writer) adjustGroups() error {
	g, cold := &w.in.groups, false
	if !g.known {
		if err := w.blocking(w.in.readGroups); err != nil {
			return err
		}
	}
	for i := range w.changes {
		g.unfinished, cold = g.unfinished+growth(&w.changes[i]), cold || w.changes[i].Cold != nil
	}
	switch g.changes += len(w.changes); {
	case g.absent && (cold || g.unfinished > maxUngrouped):
		*g = groups{}
		return w.blocking(w.addGroups)
	case !g.absent && !cold && g.changes >= groupsReview && w.in.hasAllIndexes():
		g.changes = 0
		return w.blocking(w.dropUnneededGroups)
	}
	return nil
}

// growth returns by how much a change raises the number of unfinished tasks.
func growth(c *task.Change) (n int) {
	if c.Callback != nil || c.Record != nil && !c.Record.State.Terminal() {
		n++
	}
	if task.UnfinishedStates.Has(c.Was) {
		n--
	}
	return n
}

func (in *instance) readGroups() error {
	g := groups{known: true}
	_, err := in.value([]byte(groupedKey), func(v []byte) error { g.absent = string(v) == noGroups; return nil })
	if g.absent {
		g.unfinished = in.countKeys(unfinishedPrefix, maxUngrouped)
	}
	if err != nil && !isDamage(err) {
		return err
	}
	in.groups = g
	return nil
}

// countKeys counts the keys with a prefix, up to most. It returns most if they can't be read.
func (in *instance) countKeys(prefix string, most int) (n int) {
	it, err := in.db.NewIter(&pebble.IterOptions{LowerBound: []byte(prefix), UpperBound: after(prefix)})
	if err != nil {
		return most
	}
	for ok := it.First(); ok && n < most; ok = it.Next() {
		n++
	}
	if it.Close() != nil {
		return most
	}
	return n
}

// isDamage reports whether an error concerns only some stored keys, so that writes can go on.
func isDamage(err error) bool { return pebble.IsCorruptionError(err) && !errors.Is(err, errGate) }

func (w *writer) addGroups() error {
	var b indexBuffer
	err := w.in.scan(context.WithoutCancel(w.s.room.life), unfinishedPrefix, "", func(id string, value []byte) error {
		return w.in.indexStored(&b, id, value, w.b.set)
	})
	if isDamage(err) {
		return w.b.delete([]byte(groupedKey)) // listings go without the groups
	}
	return errors.Join(err, w.b.set([]byte(groupedKey), []byte(indexedAll)))
}

func (w *writer) dropUnneededGroups() error {
	const few = maxUngrouped / 2
	if w.in.countKeys(countPrefix, 1) > 0 || w.in.countKeys(unfinishedPrefix, few) == few {
		return nil
	}
	w.in.groups = groups{absent: true}
	for _, prefix := range [...]string{"W", "L", "O"} {
		if err := w.b.deleteRange([]byte(prefix), after(prefix)); err != nil {
			return err
		}
	}
	return w.b.set([]byte(groupedKey), []byte(noGroups))
}

// hasGroups reports whether the groups are complete in the snapshot of the search.
func (s *search) hasGroups() bool {
	return s.records.SeekPrefixGE([]byte(groupedKey)) && string(s.records.Value()) == indexedAll
}
