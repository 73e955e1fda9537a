package storetest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
)

func swapOf(name, from, to string) task.Change {
	return task.Change{Swap: &task.Swap{Kind: task.Schedule, Name: name, From: []byte(from), To: []byte(to)}}
}

// wantCodes writes changes, and fails the test unless they get these verdicts.
func wantCodes(t T, s Store, changes []task.Change, want ...task.VerdictCode) {
	t.Helper()
	verdicts, err := s.Write(t.Context(), changes)
	got := make([]task.VerdictCode, len(changes))
	for i, v := range verdicts {
		got[i] = v.Code
	}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("verdicts %v, error %v; want %v", verdicts, err, want)
	}
}

func wantRange(t T, s Store, from string, limit int, want string) {
	t.Helper()
	page, err := s.ReadSettings(t.Context(), task.SettingRange{Kind: task.Schedule, From: from, Limit: limit})
	var got []string
	for _, setting := range page {
		got = append(got, setting.Name+"="+string(setting.Body))
	}
	if err != nil || strings.Join(got, " ") != want {
		t.Fatalf("settings from %q: %v, %v; want %s", from, got, err, want)
	}
}

func swaps(t T, b Backend) {
	wantCodes(t, b, []task.Change{swapOf("c", "", "1"), swapOf("a", "", "1"), swapOf("a", "", "2"), swapOf("d", "", "1"), swapOf("e", "1", "2"), Pause("b")},
		task.Stored, task.Stored, task.Conflict, task.Stored, task.Conflict, task.Stored)
	wantRange(t, b, "", 10, "a=1 c=1 d=1")
	wantRange(t, b, "a", 1, "a=1")
	wantRange(t, b, "a", 2, "a=1 c=1")
	wantRange(t, b, "a\x00", 1, "c=1")
	wantCodes(t, b, []task.Change{swapOf("a", "1", "2"), swapOf("a", "2", "3"), swapOf("c", "0", ""), swapOf("d", "1", ""), swapOf("", "", "1")},
		task.Stored, task.Stored, task.Conflict, task.Stored, task.Refused)
	wantRange(t, b, "", 10, "a=3 c=1")
}

func swapsWithTasks(t T, b Backend) {
	wantCodes(t, b, []task.Change{swapOf("s", "", "1")}, task.Stored)
	for _, step := range []struct {
		id, from, to string
		state        task.State // None: the task is deleted
		code         task.VerdictCode
		body         string
		stored       task.State
	}{
		{"s@1", "0", "2", task.Queued, task.Conflict, "1", task.None},
		{"s@1", "1", "2", task.Queued, task.Stored, "2", task.Queued},
		{"s@1", "2", "3", task.Cancelled, task.Conflict, "2", task.Queued},
		{"s@1", "3", "1", task.None, task.Conflict, "2", task.Queued},
		{"s@1", "2", "1", task.None, task.Stored, "1", task.None},
		{"s@2", "1", "2", task.Cancelled, task.Stored, "2", task.Cancelled},
		{"s@2", "2", "3", task.Queued, task.Conflict, "2", task.Cancelled},
	} {
		c := swapOf("s", step.from, step.to)
		if step.state == task.None {
			c.Forget, c.Unfinished = step.id, true
		} else {
			c.New, c.Record = true, &task.Record{
				Task:  task.Task{ID: step.id, OwnID: true, Function: "f", Payload: []byte("p"), Durable: &task.Durable{}},
				State: step.state, ForgetAt: time.Now().Add(time.Hour),
			}
		}
		wantCodes(t, b, []task.Change{c}, step.code)
		wantRange(t, b, "s", 1, "s="+step.body)
		r, err := b.Get(t.Context(), step.id)
		if err != nil || (r == nil) != (step.stored == task.None) || r != nil && (r.State != step.stored || string(r.Payload) != "p") {
			t.Fatalf("after %+v: task %+v, %v", step, r, err)
		}
	}
}

// contestedSwaps lets two balancers advance the same two settings, in opposite orders. Their
// tasks have different IDs, so only the swap can keep the loser's task out.
func contestedSwaps(t T, b Backend) {
	other, err := b.Share()
	if err != nil {
		return
	}
	wantCodes(t, b, []task.Change{swapOf("x", "", "0"), swapOf("y", "", "0")}, task.Stored, task.Stored)
	for round := range 20 {
		var stored atomic.Int32
		var writing sync.WaitGroup
		var ids []string
		for i, s := range []Store{b, other} {
			var changes []task.Change
			for _, name := range []string{"x", "y", "x"}[i : i+2] {
				c := swapOf(name, fmt.Sprint(round), fmt.Sprint(round+1))
				c.New, c.Record = true, &task.Record{Task: task.Task{ID: fmt.Sprint(name, i, "@", round), Function: "f", Durable: &task.Durable{}}, State: task.Queued}
				changes, ids = append(changes, c), append(ids, c.Record.ID)
			}
			writing.Go(func() {
				verdicts, err := s.Write(t.Context(), changes)
				if err != nil {
					t.Errorf("write: %v", err)
				}
				stored.Add(int32(len(changes) - len(slices.DeleteFunc(verdicts, func(v task.Verdict) bool { return v.Code == task.Stored }))))
			})
		}
		writing.Wait()
		if found, err := b.GetMany(t.Context(), ids); err != nil || len(found) != 2 || stored.Load() != 2 {
			t.Fatalf("round %d: %d tasks exist, and %d are reported as stored, %v; want 2", round, len(found), stored.Load(), err)
		}
	}
}

func marks(t T, b Backend) {
	for _, mark := range []*task.Setting{task.StartOf(&task.Task{ID: "t", Function: "f"}, time.Now(), 1), (&task.Orphan{TaskID: "t"}).Mark()} {
		Write(t, b, task.Change{Setting: mark})
		WantSettings(t, b)
		for from, want := range map[string]int{"": 1, mark.Name: 1, mark.Name + "\x00": 0} {
			if page, err := b.ReadSettings(t.Context(), task.SettingRange{Kind: mark.Kind, From: from, Limit: 2}); err != nil || len(page) != want {
				t.Errorf("from %q: got %v, %v", from, page, err)
			}
		}
		named := task.SettingRange{Kind: mark.Kind, Names: []string{"a", mark.Name, mark.Name + "z"}}
		page, err := b.ReadSettings(t.Context(), named)
		if err != nil || len(page) != 1 || page[0].Name != mark.Name || string(page[0].Body) != string(mark.Body) {
			t.Errorf("by name: got %v, %v; want only %v", page, err, mark)
		}
	}
}

func pairedSwaps(t T, b Backend) {
	for _, step := range []struct {
		firstFrom, firstTo, secondFrom, secondTo string
		code                                     task.VerdictCode
		stored                                   string
	}{
		{"", "1", "x", "y", task.Conflict, ""},
		{"", "1", "", "", task.Stored, "a=1"},
		{"", "2", "", "x", task.Conflict, "a=1"},
		{"1", "2", "", "x", task.Stored, "a=2 b=x"},
		{"1", "3", "x", "y", task.Conflict, "a=2 b=x"},
		{"2", "3", "", "y", task.Conflict, "a=2 b=x"},
		{"2", "2", "x", "y", task.Stored, "a=2 b=y"},
		{"2", "", "x", "", task.Conflict, "a=2 b=y"},
		{"2", "", "y", "", task.Stored, ""},
	} {
		c := swapOf("a", step.firstFrom, step.firstTo)
		c.PairedSwap = swapOf("b", step.secondFrom, step.secondTo).Swap
		wantCodes(t, b, []task.Change{c}, step.code)
		wantRange(t, b, "", 10, step.stored)
	}
}
