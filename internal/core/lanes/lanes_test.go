package lanes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func plain(id string) task.Change {
	return task.Change{Record: &task.Record{
		Task: task.Task{ID: id, Function: "f", Owner: "o", Durable: &task.Durable{}}, State: task.Queued,
	}}
}

func keyed(id, key string) task.Change {
	c := plain(id)
	c.Record.Key, c.Limited = key, key == ""
	return c
}

func after(id string, count int, listed ...string) task.Change {
	c := plain(id)
	c.Record.SetAfter(task.After{IDs: listed, Count: count})
	return c
}

func cancelled(id string) task.Change {
	c := plain(id)
	c.Record.State = task.Cancelled
	return c
}

func chosen(id string) task.Change {
	c := plain(id)
	c.New, c.Record.OwnID = true, true
	return c
}

func fresh(c task.Change) task.Change {
	c.New = true
	return c
}

func childOf(id string) string { return task.ChildID(id, time.Time{}, "name") }

// apart returns two changes with unrelated ones between them.
func apart(pair [2]task.Change) []task.Change {
	return []task.Change{pair[0], plain("w"), plain("x"), plain("y"), plain("z"), pair[1]}
}

func TestDivide_RelatedChanges_ShareALane(t *testing.T) {
	long := strings.Repeat("a", task.MaxIDLen)
	endMark := &task.Setting{Kind: task.EndMark, Name: task.End{Writer: "w", ParentID: "a"}.Name()}
	startMark := task.StartOf(&keyed("b", "k").Record.Task, time.Time{}, 1)
	for name, pair := range map[string][2]task.Change{
		"one task":                 {plain("a"), plain("a")},
		"its output":               {{NotesOf: "a"}, plain("a")},
		"a key":                    {keyed("a", "k"), keyed("b", "k")},
		"no key under limits":      {keyed("a", ""), keyed("b", "")},
		"new tasks of a key":       {fresh(keyed("a", "k")), fresh(keyed("b", "k"))},
		"a key's new and old task": {keyed("a", "k"), fresh(keyed("b", "k"))},
		"new tasks under limits":   {fresh(keyed("a", "")), fresh(keyed("b", ""))},
		"a child":                  {plain("a"), plain(childOf("a"))},
		"a long ID's grandchild":   {plain(long), plain(childOf(childOf(long)))},
		"a long ID's callback":     {plain(long), plain(task.CallbackID(long, "1"))},
		"the line of a callback":   {{Record: plain("a").Record, Callback: plain("a@finish-1").Record}, keyed("b", "")},
		"a dependency":             {after("a", 2, "c", "b"), plain("b")},
		"a common dependency":      {after("a", 1, "c"), after("b", 1, "c")},
		"rows of the outbox":       {chosen("a"), chosen("b")},
		"cancellations":            {cancelled("a"), cancelled("b")},
		"the mark of an orphan":    {{Setting: (&task.Orphan{TaskID: "a", WorkerID: "w"}).Mark()}, plain("a")},
		"the mark of an end":       {{Setting: endMark, Unset: true}, plain(childOf("a"))},
		"the mark of a key's last": {{Setting: startMark}, keyed("a", "k")},
	} {
		if laneOf, n := Divide(apart(pair), 4, 1); n < 2 || laneOf[0] != laneOf[5] {
			t.Errorf("%s: lanes %v", name, laneOf)
		}
	}
}

func TestDivide_UnrelatedChanges_GetDifferentLanes(t *testing.T) {
	for name, pair := range map[string][2]task.Change{
		"tasks":  {plain("a"), plain("b")},
		"keys":   {keyed("a", "k"), keyed("b", "l")},
		"runs":   {chosen(childOf("a")), chosen(childOf("b"))},
		"graphs": {after("a", 1, "c"), after("b", 1, "d")},
	} {
		if laneOf, n := Divide(apart(pair), 4, 1); n != 4 || laneOf[0] == laneOf[5] {
			t.Errorf("%s: lanes %v", name, laneOf)
		}
	}
}

func TestDivide_ChangeWithUnknownRelatives_KeepsTheWriteWhole(t *testing.T) {
	for name, c := range map[string]task.Change{
		"a tick":      {Record: plain("a").Record, New: true, Swap: &task.Swap{}},
		"a retry":     {Record: plain("a").Record, Was: task.Failed},
		"a deletion":  {Forget: "a"},
		"a limit":     {Setting: &task.Setting{Kind: task.LimitedFunction, Name: "f"}},
		"a wide join": after("a", 2, "c"),
		"invalid":     {},
	} {
		if laneOf, n := Divide(apart([2]task.Change{plain("b"), c}), 4, 1); n != 1 {
			t.Errorf("%s: lanes %v", name, laneOf)
		}
	}
}

func TestDivide_PlainTasks_FillLanesEvenly(t *testing.T) {
	for tasks, want := range map[int][]int{0: {0}, 127: {0}, 128: {64, 64}, 1000: {250, 250, 250, 250}} {
		var changes []task.Change
		for i := range tasks {
			changes = append(changes, plain(fmt.Sprint(i)))
		}
		if got := sizes(Divide(changes, 4, 64)); !slices.Equal(got, want) {
			t.Errorf("%d tasks: %v, want %v", tasks, got, want)
		}
	}
}

func sizes(laneOf []int, n int) []int {
	all := make([]int, n)
	for _, lane := range laneOf {
		all[lane]++
	}
	return all
}

func TestDivide_RandomChainsOfRelations_AreNeverCut(t *testing.T) {
	rng, divided := rand.New(rand.NewPCG(1, 2)), 0
	for range 500 {
		changes := make([]task.Change, 2+rng.IntN(40))
		for i := range changes {
			changes[i] = keyed(fmt.Sprint(rng.IntN(30)), fmt.Sprint(rng.IntN(30)))
			changes[i].New = rng.IntN(2) == 0
			changes[i].Notes = make([]task.Note, rng.IntN(5))
		}
		laneOf, n := Divide(changes, 4, 1)
		if n == 1 {
			continue
		}
		if divided++; n > 4 || slices.Contains(sizes(laneOf, n), 0) {
			t.Fatalf("%d lanes: %v", n, laneOf)
		}
		for i, a := range changes {
			for j, b := range changes {
				if (a.Record.ID == b.Record.ID || a.Record.Key == b.Record.Key) && laneOf[i] != laneOf[j] {
					t.Fatalf("the changes %d and %d are related: %v", i, j, laneOf)
				}
			}
		}
	}
	if divided < 400 {
		t.Errorf("only %d writes were divided", divided)
	}
}
