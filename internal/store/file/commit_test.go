package file

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestWrite_TimeOrderedIDs_FindsEveryConflict(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	chance, stored := rand.New(rand.NewPCG(1, 2)), map[string]bool{}
	for round := range 400 {
		var changes []task.Change
		for i, n := range chance.Perm(200)[:1+chance.IntN(2*minGapChanges)] {
			id := fmt.Sprintf("0197a2c4-%02d10-7000-8000-%012d", n%3, n)
			if changes = append(changes, task.Change{Forget: id}); i%2 == 0 {
				changes[i] = storetest.New(storetest.Small(id, task.Queued))
			}
		}
		verdicts, err := s.Write(t.Context(), changes)
		if err == nil && round%30 == 29 {
			err = s.current.Load().db.Flush()
		}
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range changes {
			if conflict := verdicts != nil && verdicts[i].Code == task.Conflict; conflict != (c.New && stored[c.Key()]) {
				t.Fatalf("round %d, %s: conflict is %v", round, c.Key(), conflict)
			}
			stored[c.Key()] = c.New
		}
	}
}

func TestWrite_IDOfAnEarlierWriteInTheGap_Conflicts(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	for _, size := range []int{1, minGapChanges} {
		changes := tasksOf(100*size, size, 0)
		storetest.Write(t, s, changes...)
		for _, c := range slices.Backward(changes) {
			if verdicts, err := s.Write(t.Context(), []task.Change{c}); err != nil || verdicts == nil || verdicts[0].Code != task.Conflict {
				t.Errorf("%s: got %v, %v", c.Key(), verdicts, err)
			}
		}
	}
}

func TestWrite_IDOfACallbackInTheGap_Conflicts(t *testing.T) {
	const id = "0197a2c4-5e00-7000-8000-000000000001"
	s, callback := open(t, "data", vfs.NewMem()), queued(task.CallbackID(id, ""))
	storetest.Write(t, s, storetest.New(queued(id)))
	storetest.Write(t, s, task.Change{Record: storetest.Full(id, task.Succeeded), Callback: callback})
	if verdicts, err := s.Write(t.Context(), []task.Change{storetest.New(callback)}); err != nil || verdicts == nil || verdicts[0].Code != task.Conflict {
		t.Errorf("got %v, %v", verdicts, err)
	}
}

func TestWrite_LargeAndTorn_StoresNothing(t *testing.T) {
	mem := vfs.NewCrashableMem()
	s := open(t, "data", mem)
	storetest.Write(t, s, storetest.New(sized("large", 9<<20)), storetest.Pause("f"))
	torn := mem.CrashClone(vfs.CrashCloneCfg{})
	truncateLog(t, torn, logSize(t, torn)-1)
	after := open(t, "data", torn)
	storetest.Want(t, after, "large", nil)
	storetest.WantSettings(t, after)
}

func TestCheckpoint_WritesOvertakeTheCopy_CanBeOpened(t *testing.T) {
	var steps atomic.Int64
	var s *Store
	mem := vfs.NewMem()
	s = open(t, "data", before(mem, func(op errorfs.Op) {
		if isCheckpoint(op) && isLog(op) && op.Kind == errorfs.OpFileWrite && steps.Add(1) == 2 {
			for n := range 10 {
				storetest.Write(t, s, storetest.New(sized(fmt.Sprint(n), 4000)))
			}
		}
	}))
	old := sized("old", 40<<10) // the copy ends in the zeros after it, and takes more than one step
	storetest.Write(t, s, storetest.New(old))
	dir, err := s.Checkpoint(t.Context())
	if err != nil || steps.Load() < 2 {
		t.Fatal(err, steps.Load())
	}
	storetest.Want(t, open(t, filepath.ToSlash(dir[strings.LastIndex(dir, "data"):]), mem), "old", old)
}
