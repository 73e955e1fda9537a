package file

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// keysSince has the first bytes of the keys that each format has added for data that older ones store too.
var keysSince = map[byte]string{6: "UEDSFK" + indexedKey, 7: "g" + unlinkedKey, 8: "WLO" + groupedKey, 9: "MN"}

// storeOfFormat returns the disk of a store that has only the keys of an older format. The changes are
// only in its log, or only in its tables.
func storeOfFormat(t *testing.T, version byte, inTables bool, changes []task.Change) vfs.FS {
	t.Helper()
	disk := vfs.NewMem()
	s := openIn(t, Options{FS: disk})
	in := s.current.Load()
	dropLaterKeys := func(drop func(from, to []byte) error) (err error) {
		for later := version + 1; later <= format; later++ {
			for _, first := range []byte(keysSince[later]) {
				err = errors.Join(err, drop([]byte{first}, []byte{first + 1}))
			}
		}
		return err
	}
	succeed(t, dropLaterKeys(func(from, to []byte) error { return in.db.DeleteRange(from, to, pebble.NoSync) }))
	succeed(t, in.db.Set([]byte(versionKey), []byte{version}, pebble.NoSync), in.db.Flush())
	storetest.Write(t, s, changes...)
	succeed(t, s.maintain(in, func(w *writer) error { return dropLaterKeys(w.b.deleteRange) }))
	if inTables {
		succeed(t, in.db.Flush())
	}
	succeed(t, s.Close())

	tables, err := pebble.Open("data", &pebble.Options{FS: disk, ReadOnly: true, Logger: in})
	succeed(t, err)
	if stored := (&instance{db: tables}).countKeys(contentPrefix, 1) > 0; stored != inTables {
		t.Fatalf("the tables have tasks: %v", stored)
	}
	succeed(t, tables.Close())
	return disk
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// tasksOfFormat returns new tasks of each kind that a format has.
func tasksOfFormat(version byte) (changes []task.Change) {
	for _, r := range storetest.Mixed(40) {
		if version >= 9 || !r.Manual() {
			changes = append(changes, storetest.New(r))
		}
	}
	if version >= 6 {
		changes = append(changes, storetest.Cold("cold", storetest.QueueShelf, 1))
		changes = append(changes, storetest.Dependent("waits", task.Scheduled, "first", "second"))
		changes = append(changes, storetest.Dependent("ended", task.Cancelled, "first"))
	}
	return changes
}

func TestOpen_EachOlderFormat_IndexesTheLogAndTheTables(t *testing.T) {
	t.Parallel()
	for version := byte(oldestReadable); version < format; version++ {
		for place, inTables := range map[string]bool{"log": false, "tables": true} {
			t.Run(fmt.Sprintf("%d in the %s", version, place), func(t *testing.T) {
				t.Parallel()
				changes := tasksOfFormat(version)
				disk := storeOfFormat(t, version, inTables, changes)
				wantUpgraded(t, disk, version, changes)
				wantUpgraded(t, disk, version, changes) // from what the upgrade has stored
			})
		}
	}
}

func wantUpgraded(t *testing.T, disk vfs.FS, version byte, changes []task.Change) {
	t.Helper()
	s := openIn(t, Options{FS: disk})
	in := s.current.Load()
	testkit.Eventually(t, "all tasks are in the indexes", in.hasAllIndexes)
	if has, err := storedFormat(in.db); err != nil || has != format {
		t.Errorf("the format is %d, %v", has, err)
	}
	records := make([]*task.Record, len(changes))
	for i, c := range changes {
		records[i] = c.Record
	}
	storetest.WantOrders(t, s, records, 100)
	if version >= 6 {
		storetest.WantEdges(t, s, []string{"first", "second"}, "first ended", "first waits", "second waits")
		storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 1})
	}
	if version >= 6 && in.countKeys("W", 1) == 0 {
		t.Error("a store with a cold task has no groups")
	}
	succeed(t, s.Close())
}

// It replaces the steps for a while, so it can't run beside other tests.
func TestOpen_TasksOnlyInTheLog_AreSeenByEachStep(t *testing.T) {
	steps := maps.Clone(upgrades)
	defer maps.Copy(upgrades, steps)
	disk, seeing := storeOfFormat(t, oldestReadable, false, tasksOfFormat(oldestReadable)), 0
	for from, step := range steps {
		upgrades[from] = func(db *pebble.DB, b *pebble.Batch) error {
			seeing += (&instance{db: db}).countKeys(contentPrefix, 1)
			return step(db, b)
		}
	}
	succeed(t, openIn(t, Options{FS: disk}).Close())
	if seeing != format-oldestReadable {
		t.Errorf("%d of %d steps have seen the tasks", seeing, format-oldestReadable)
	}
}
