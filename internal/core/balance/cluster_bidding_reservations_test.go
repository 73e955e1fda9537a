package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// auction is a peer with workers and tasks of its own, and other balancers that bid at random.
type auction struct {
	*State
	r        *rand.Rand
	now      time.Time
	sessions []*Session
	running  []Effect
	steps    int
	redeemed int
}

func (a *auction) one(of ...string) string { return of[a.r.IntN(len(of))] }

func (a *auction) task() *task.Task {
	return &task.Task{
		ID: fmt.Sprint("t", a.steps), Function: a.one("f", "g"), Owner: a.one("", "x"), Key: a.one("", "k"), Priority: 1 + a.r.IntN(5),
		Payload: make([]byte, a.r.IntN(20)), MaxAttempts: 1, Deadline: a.now.Add(time.Minute),
	}
}

func (a *auction) step() {
	a.steps++
	bidder := Bidder(1 + a.r.IntN(3))
	switch n := a.r.IntN(20); {
	case n == 0 || len(a.sessions) == 0:
		a.sessions = append(a.sessions, a.Join(a.now, Registration{
			WorkerID: fmt.Sprint("w", a.steps), Functions: []string{"f", "g"}[:1+a.r.IntN(2)], Slots: 1 + a.r.IntN(2), MaxPayload: 10 * a.r.IntN(2),
		}))
	case n == 1:
		a.Leave(a.now, Leaving{Session: a.sessions[0]})
		a.sessions = a.sessions[1:]
	case n == 2 && a.r.IntN(3) == 0:
		a.Drain(a.sessions[0])
	case n == 3:
		a.Pause(a.now, "g", a.r.IntN(3) == 0)
	case n == 4:
		a.now = a.now.Add(ReservationTime / 3)
		a.Tick(a.now)
	case n < 9:
		_, _, _ = a.Submit(a.now, a.task())
	case n < 12:
		t, released := a.task(), map[string]int{}
		for _, o := range a.Offers() {
			released[o.Key] = a.r.IntN(2)
		}
		a.Bidding.SetBids(a.now, bidder, []Bid{{
			Function: t.Function, Owner: t.Owner, Key: t.Key, Priority: a.r.IntN(7), Tasks: a.r.IntN(5), Longest: time.Duration(a.r.IntN(1e10)),
		}}, released)
	case n < 15:
		t := a.task()
		t.Foreign = 1
		fits := a.sessionInTurn(a.functions[t.Function], t) != nil
		if _, err := a.Bidding.SubmitReserved(a.now, t, bidder); err == nil && !fits {
			a.redeemed++
		}
	case len(a.running) > 0:
		if e := a.running[0]; slices.Contains(a.sessions, e.Session) {
			a.Result(a.now, e.Session, &Result{TaskID: e.TaskID, Token: e.Token})
		}
		a.running = a.running[1:]
	}
	for _, e := range a.Take() {
		if e.Kind == Assign {
			a.running = append(a.running, e)
		}
	}
}

func TestReservations_RandomFacts_KeepTheInvariantsAndExpire(t *testing.T) {
	redeemed := 0
	for seed := range uint64(30) {
		a := &auction{State: New(Options{}), r: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0)}
		for range 400 {
			a.step()
			if err := a.Check(); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, a.steps, err)
			}
		}
		for range 4 { // each bidder that is silent may hold slots once
			a.now = a.now.Add(ReservationTime)
			a.Tick(a.now)
		}
		if i := slices.IndexFunc(a.sessions, func(ses *Session) bool { return ses.reserved > 0 }); i >= 0 {
			t.Errorf("seed %d: slots of %s stay reserved", seed, a.sessions[i].WorkerID)
		}
		redeemed += a.redeemed
	}
	if redeemed < 30 {
		t.Errorf("only %d tasks took a reserved slot", redeemed)
	}
}
