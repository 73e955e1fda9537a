package balance

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestSubmitToHome_HandedOverAtOnce_NamesTheJournalOfTheHome(t *testing.T) {
	s, now := New(Options{}), time.Unix(1, 0)
	s.Join(now, Registration{WorkerID: "b:1", Node: "b", Functions: []string{"plain", "limited"}, Slots: 3})
	newTask := func(id, function string) *task.Task {
		return &task.Task{
			ID: id, Function: function, MaxAttempts: 1, Deadline: now.Add(time.Hour), Durable: &task.Durable{},
		}
	}
	const own, home = 0, 7
	if _, _, err := s.Submit(now, newTask("before", "plain")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.SubmitToHome(now, newTask("at-home", "limited"), home); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Submit(now, newTask("after", "plain")); err != nil {
		t.Fatal(err)
	}
	var got []uint32
	for _, x := range s.Take() {
		if x.Kind == Assign {
			got = append(got, x.Task.Origin.Journal.ID)
		}
	}
	if want := []uint32{own, home, own}; !slices.Equal(got, want) {
		t.Errorf("the assignments name the journals %v; want %v", got, want)
	}
}
