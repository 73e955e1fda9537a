package balance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func sizedTask(id, owner string, bytes int) *task.Task {
	t := newTask(id, 0)
	t.Owner, t.Payload = owner, make([]byte, bytes)
	return t
}

// Tasks that not all sessions accept don't move the turn of the others.
func TestTurns_WithLimits_FairForSmallAndLargeTasks(t *testing.T) {
	s := New(Options{})
	for i := range 6 {
		r := Registration{WorkerID: fmt.Sprint("w", i), Functions: []string{"f"}, Slots: 1000}
		if i%2 == 0 {
			r.MaxPayload = 10
		}
		s.Join(start, r)
	}
	small, large := map[string]int{}, map[string]int{}
	for i := range 300 {
		submitError(s, sizedTask(fmt.Sprint("small", i), "", 10))
		count(s, small)
		if i%3 == 0 {
			submitError(s, sizedTask(fmt.Sprint("large", i), "", 11))
			count(s, large)
		}
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 6 {
		w := fmt.Sprint("w", i)
		if small[w] != 50 {
			t.Errorf("%s had %d of 300 small tasks, want 50", w, small[w])
		}
		if n := large[w]; i%2 == 0 && n != 0 || i%2 == 1 && (n < 33 || n > 34) {
			t.Errorf("%s had %d of 100 large tasks", w, n)
		}
	}
}

func count(s *State, by map[string]int) {
	for _, e := range s.Take() {
		if e.Kind == Assign {
			by[e.Session.WorkerID]++
		}
	}
}

// While its large task waits, an owner accrues no credit for small ones.
func TestOwners_WhenALargeTaskWaits_TakeTurnsWithSmallOnes(t *testing.T) {
	s := New(Options{})
	old := s.Join(start, Registration{WorkerID: "old", Functions: []string{"f"}, Slots: 1, MaxPayload: 10, Text: true})
	s.Join(start, Registration{WorkerID: "grpc", Functions: []string{"f"}, Slots: 1})
	for _, id := range []string{"b1", "b2"} { // one of them waits from now on
		submitError(s, sizedTask(id, "large", 11))
	}
	next := func(id string) (given string) {
		for _, e := range s.Take() {
			if e.Kind == Assign && e.Session == old {
				given = e.TaskID
				s.Result(start, old, &Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token})
			}
		}
		if err := s.Check(); err != nil {
			t.Fatal(id, err)
		}
		return given
	}
	for i := range 100 {
		submitError(s, sizedTask(fmt.Sprint("alone", i), "small", 1))
		if next("alone") == "" {
			t.Fatal("a small task waits behind a large one")
		}
	}
	submitError(s, sizedTask("busy", "small", 1))
	for i := range 10 {
		submitError(s, sizedTask(fmt.Sprint("large", i), "large", 1))
		submitError(s, sizedTask(fmt.Sprint("small", i), "small", 1))
	}
	got := map[string]int{}
	for range 11 {
		for _, e := range s.Take() {
			if e.Kind == Assign && e.Session == old {
				got[s.find(e.TaskID).task.Owner]++
				s.Result(start, old, &Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token})
			}
		}
	}
	if got["large"] < 5 || got["small"] < 5 {
		t.Errorf("of 11 turns the owners had %v", got)
	}
}

// The size of a payload is known even if only the store has the payload.
func TestSize_OfAnAbsentPayload_RoutesTheTask(t *testing.T) {
	s := New(Options{})
	r := task.Record{
		Task: task.Task{ID: "t1", Function: "f", MaxAttempts: 1, Deadline: start.Add(time.Hour), Durable: &task.Durable{}},
		Seq:  1, State: task.Queued, Enqueued: start, Due: start, PayloadBytes: 11,
	}
	ref := s.Restore(start, &r, start)
	s.Restored()
	s.Join(start, Registration{WorkerID: "old", Functions: []string{"f"}, Slots: 1, MaxPayload: 10})
	if e := s.Take(); len(e) != 0 {
		t.Fatalf("it was given to a worker that does not accept it: %+v", e)
	}
	if got := s.Record(ref).PayloadBytes; got != 11 {
		t.Errorf("its record says %d bytes", got)
	}
	s.Join(start, Registration{WorkerID: "grpc", Functions: []string{"f"}, Slots: 1})
	if e := s.Take(); len(e) != 1 || e[0].Session.WorkerID != "grpc" {
		t.Fatalf("effects %+v", e)
	}
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
}

func TestRegistration_NegativeLimit_IsRefused(t *testing.T) {
	r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1, MaxPayload: -1}
	if invalid, ok := r.Check().(*task.InvalidError); !ok || invalid.Field != "max_payload_bytes" {
		t.Errorf("got %v", r.Check())
	}
}

func TestBlob_AboveEveryWorkersLimit_IsListedAndItsExpirySaysWhy(t *testing.T) {
	for _, limits := range [][]int{nil, {10, 20}, {10, 21}} {
		s := New(Options{})
		for i, limit := range limits {
			s.Join(start, Registration{WorkerID: fmt.Sprint("w", i), Functions: []string{"f"}, Slots: 1, MaxPayload: limit})
		}
		var deadline time.Time
		for _, id := range []string{"first", "second"} {
			k := newTask(id, 0)
			k.Payload, k.Blob, deadline = nil, &task.Blob{Size: 21}, k.Deadline
			if err := submitError(s, k); err != nil {
				t.Fatal(err)
			}
		}
		var want task.Oversized
		if slices.Contains(limits, 20) {
			want = task.Oversized{TaskID: "first", Bytes: 21, Most: 20}
		}
		if got := s.Functions(start, "", 1)[0].Oversized; got != want {
			t.Errorf("with the limits %v: got %+v, want %+v", limits, got, want)
		}
		s.Tick(deadline)
		expired := 0
		for _, x := range s.Take() {
			if x.Kind != Finish || x.Outcome.State != task.Expired {
				continue
			}
			expired++
			f := x.Outcome.Failure
			saysWhy := f != nil && strings.Contains(f.Message, "has 21 bytes") && strings.Contains(f.Message, "--max-payload")
			if saysWhy != (want.TaskID != "") {
				t.Errorf("with the limits %v, the failure is %+v", limits, f)
			}
		}
		if err := s.Check(); err != nil || expired != 2 {
			t.Errorf("with the limits %v, %d tasks expired: %v", limits, expired, err)
		}
	}
}
