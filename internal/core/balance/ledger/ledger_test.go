package ledger

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// withChildren returns a ledger with three open children, whose notes are on disk.
func withChildren() (*Ledger, *Notes) {
	notes := &Notes{}
	l := New(notes, nil)
	for _, name := range []string{"a", "b", "c"} {
		l.Put(task.Step{Name: name, Kind: task.ChildStep, Value: []byte("id-" + name)})
	}
	notes.Take(nil)
	notes.Saved()
	return l, notes
}

func ending(state task.State) *task.Ending {
	return &task.Ending{State: state, Note: []byte("outcome")}
}

func TestAwait_ChildrenEnd_WaitIsOverWithTheLastThatItNeeds(t *testing.T) {
	for _, c := range []struct {
		waits []task.ChildWait
		last  int
	}{
		{[]task.ChildWait{{Children: []int{0, 1, 2}}}, 2},
		{[]task.ChildWait{{Children: []int{1, 2}, Any: true}}, 1},
		{[]task.ChildWait{{Children: []int{0, 2}}, {Children: []int{0, 1}}}, 1},
	} {
		l, _ := withChildren()
		if !l.Await(c.waits, nil) {
			t.Fatalf("%+v is over at once", c.waits)
		}
		for i := range c.last + 1 {
			if over := l.EndChild(i, ending(task.Succeeded)); over != (i == c.last) {
				t.Errorf("%+v is over after child %d: %t", c.waits, i, over)
			}
			if err := l.Check(task.Run{Names: 3, Open: 2 - i, Awaited: l.Awaited()}); err != nil {
				t.Error(err)
			}
		}
		l.EndAwait()
		if l.Await(c.waits, nil) {
			t.Errorf("%+v begins again", c.waits)
		}
	}
}

func TestRestartChildren_KeepsSuccessesAndHandledFailures(t *testing.T) {
	l, _ := withChildren()
	l.EndChild(0, ending(task.Succeeded))
	l.EndChild(1, ending(task.Failed))
	l.MarkSeen(1)
	l.Put(task.Step{Name: "undo", Kind: task.PlainStep})
	l.EndChild(2, ending(task.Failed))
	l.MarkSeen(2)
	forgotten := l.RestartChildren()
	if !slices.Equal(forgotten, []int{2}) || l.At(0).Restart || l.At(1).Restart || !l.At(2).Restart {
		t.Errorf("the outcomes %v are forgotten; the names are %+v", forgotten, l.names)
	}
}

func TestGrowth_CountsNewNamesAndLargerCheckpoints(t *testing.T) {
	l, _ := withChildren()
	small := task.Step{Name: "cursor", Kind: task.Checkpoint, Value: []byte("1")}
	l.Put(small)
	large, added := small, task.Step{Name: "new", Kind: task.PlainStep}
	large.Value = []byte("1234")
	names, bytes, err := l.Growth([]task.Step{large, added, {Name: "a", Kind: task.ChildStep}})
	if names != 1 || bytes != 3+added.Bytes() || err != nil {
		t.Errorf("%d names and %d bytes; %v", names, bytes, err)
	}
	for _, refused := range [][]task.Step{{added, added}, {{Name: "a", Kind: task.PlainStep}}} {
		if _, _, err := l.Growth(refused); err == nil {
			t.Errorf("%+v are accepted", refused)
		}
	}
}

func TestPage_HidesWhatTheHandlerMustDoAgain(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	saves := &task.Saves{
		Steps: []task.Step{
			{Name: "nap", Kind: task.Sleep, Ended: now.Add(time.Second)},
			{Name: "unseen", Kind: task.ChildStep},
			{Name: "done", Kind: task.ChildStep},
		},
		Outcomes: map[int]task.Input{1: {State: task.Failed}, 2: {State: task.Succeeded}},
	}
	c, err := New(&Notes{}, saves).Page(Selection{}, now, 1<<20).Fill(saves.Values())
	if err != nil || len(c.Steps) != 0 || len(c.Children) != 2 ||
		c.Children[0].State != task.None || c.Children[1].State != task.Succeeded {
		t.Errorf("the handler gets %+v; %v", c, err)
	}
}

func TestNotes_WriteFails_AreTakenAgain(t *testing.T) {
	l, notes := withChildren()
	l.EndChild(0, ending(task.Succeeded))
	position := notes.Position()
	notes.Take(nil)
	l.EndChild(1, ending(task.Succeeded))
	if taken := notes.Take(nil); len(taken) != 2 || notes.Written(position) {
		t.Errorf("after a failed write, %d notes are taken", len(taken))
	}
	l.EndChild(2, ending(task.Succeeded))
	if !notes.Saved() || !notes.Written(position) || notes.Written(notes.Position()) || !notes.Untaken() {
		t.Errorf("after a write, the notes are %+v", notes)
	}
}

func TestCheck_RunDiffers_IsNoticed(t *testing.T) {
	l, _ := withChildren()
	for _, run := range []task.Run{{Names: 2, Open: 3}, {Names: 3, Open: 2}, {Names: 3, Open: 3, Awaited: 1}} {
		if l.Check(run) == nil {
			t.Errorf("%+v is accepted", run)
		}
	}
}
