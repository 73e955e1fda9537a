package ledger

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// storedRun is a ledger with the notes that it has written.
type storedRun struct {
	*Ledger
	store map[string][]byte
	read  int // bytes
}

// randomRun has steps, children, signals, receives and perhaps a closed inbox, with values of up to 40 kB.
func randomRun(seed uint64) *storedRun {
	random := rand.New(rand.NewPCG(seed, 0))
	notes := &Notes{}
	l := New(notes, nil)
	for i := range 60 {
		name, signal := fmt.Sprint("n", i), fmt.Sprint("s", random.IntN(2))
		value := bytes.Repeat([]byte{byte(i)}, random.IntN(200)*random.IntN(200))
		switch random.IntN(5) {
		case 0:
			l.Put(task.Step{Name: name, Kind: task.PlainStep, Value: value})
		case 1:
			index, _ := l.Put(task.Step{Name: name, Kind: task.ChildStep, Value: []byte(name)})
			child := task.Record{Task: task.Task{ID: name}, State: task.Succeeded, Outcome: task.Outcome{Result: value}}
			l.EndChild(index, child.Ending(false))
		case 2:
			step := task.Step{Name: name, Kind: task.Receipt}
			if index, found := l.OldestUnread([]string{signal}); found {
				step.Value = task.ReceiveValue(index)
			}
			l.Put(step)
		default:
			l.AddSignal(&task.Signal{Name: signal, ID: name, Value: value, Sent: time.Unix(1, 0)})
		}
	}
	if seed%2 == 0 {
		l.Put(task.Step{Name: "end", Kind: task.Closing})
	}
	run := &storedRun{Ledger: l, store: map[string][]byte{}}
	for _, n := range notes.Take(nil) {
		run.store[n.Name] = n.Body
	}
	return run
}

func (r *storedRun) notes(q task.NoteQuery) (notes []task.Note) {
	for _, name := range slices.Sorted(maps.Keys(r.store)) {
		if q.From <= name && name < q.Before {
			notes = append(notes, task.Note{Name: name, Body: r.store[name]})
			r.read += len(r.store[name])
		}
	}
	return notes
}

// allPages does what a worker does, and checks the size of each page.
func (r *storedRun) allPages(t *testing.T, selected Selection, limit int) (all Content, pages int) {
	t.Helper()
	for {
		page := r.Page(selected, time.Time{}, limit)
		var values task.Values
		for _, q := range page.Reads("t") {
			if err := values.Add(r.notes(q)); err != nil {
				t.Fatal(err)
			}
		}
		c, err := page.Fill(&values)
		if err != nil || c.Incomplete {
			t.Fatalf("page %d: %v", pages, err)
		}
		size := task.TakenBytes(c.Signals)
		for _, s := range c.Steps {
			size += s.Bytes()
		}
		for _, child := range c.Children {
			size += child.Bytes()
		}
		if size > max(limit, 40_500) {
			t.Errorf("page %d has %d bytes; the limit is %d", pages, size, limit)
		}
		all.Steps = append(all.Steps, c.Steps...)
		all.Children = append(all.Children, c.Children...)
		all.Signals = append(all.Signals, c.Signals...)
		pages++
		if c.Next == nil {
			return all, pages
		}
		if selected, err = ParseSelection(c.Next); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPage_AnyLimit_PagesTogetherAreTheWhole(t *testing.T) {
	for seed := range uint64(40) {
		run := randomRun(seed)
		for _, selected := range []Selection{{}, Select(1, 2, 9, 17, run.Len()-1), Select(run.Len() - 1)} {
			whole, _ := run.allPages(t, selected, math.MaxInt)
			for _, limit := range []int{1, 20_000, 100_000} {
				if got, _ := run.allPages(t, selected, limit); !reflect.DeepEqual(got, whole) {
					t.Fatalf("seed %d: pages of %d bytes differ from the whole of %+v", seed, limit, selected)
				}
			}
		}
	}
}

func TestPage_FewNames_ReadsLittleMoreThanTheirValues(t *testing.T) {
	run := randomRun(1)
	run.allPages(t, Selection{}, math.MaxInt)
	all := run.read
	run.read = 0
	if run.allPages(t, Select(0, run.Len()-1), math.MaxInt); run.read > 80_000+maxGapBytes || run.read > all/2 {
		t.Errorf("two names have read %d bytes of %d", run.read, all)
	}
}

func TestNew_NotesWithoutValues_HasTheSameInboxAndSizes(t *testing.T) {
	for seed := range uint64(40) {
		run := randomRun(seed)
		saves, err := task.ParseSaves(run.notes(task.SaveNotes("t")))
		if err != nil {
			t.Fatal(err)
		}
		saves.DropValues(0)
		loaded := &storedRun{Ledger: New(&Notes{}, saves), store: run.store}
		if !reflect.DeepEqual(loaded.inbox, run.inbox) {
			t.Fatalf("seed %d: the inbox is %+v, and was %+v", seed, loaded.inbox, run.inbox)
		}
		want, _ := run.allPages(t, Selection{}, 50_000)
		if got, _ := loaded.allPages(t, Selection{}, 50_000); !reflect.DeepEqual(got.Signals, want.Signals) {
			t.Fatalf("seed %d: other signals are taken", seed)
		}
	}
}

func TestParseSelection_NoNextPage_IsRefused(t *testing.T) {
	for _, page := range [][]byte{nil, {0}, {0xff}, {0xff, 0xff, 0x7f, 0}, append([]byte{0, 0}, make([]byte, 2000)...)} {
		if _, err := ParseSelection(page); err == nil {
			t.Errorf("%x is accepted", page)
		}
	}
}
