package output

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/account"
)

const testLimit = 16 << 20

func limitedAccount() *account.Account {
	a := new(account.Account)
	a.SetLimit(testLimit)
	return a
}

func openMany(t *testing.T, all *Pipes, n int) (pipes []*Pipe) {
	t.Helper()
	for range n {
		pipes = append(pipes, open(t, all, "f"))
	}
	return pipes
}

// fillUntilHeld fills pipes until a worker must wait, and returns those.
func fillUntilHeld(t *testing.T, all *Pipes) []*Pipe {
	t.Helper()
	pipes := openMany(t, all, 100)
	for i, p := range pipes {
		w := &pipedWorker{}
		if w.fill(p); w.mustWait {
			return pipes[:i+1]
		}
	}
	t.Fatal("no worker had to wait")
	return nil
}

func isBroken(p *Pipe) bool { return p.Err() != nil }

func TestPipes_OneFlowIsFarBehind_RefusesOnlyItsNewCalls(t *testing.T) {
	a := limitedAccount()
	all := NewPipes(a)
	var pipes []*Pipe
	for {
		p, err := all.Open(Flow{Function: "downloads"})
		if errors.Is(err, ErrBehind) {
			break
		}
		new(pipedWorker).fill(p)
		pipes = append(pipes, p)
	}
	if held := a.Usage()[account.Pieces]; held < testLimit/4 || held > testLimit/3 || slices.ContainsFunc(pipes, isBroken) {
		t.Errorf("%d pipes hold %d bytes, or one is broken", len(pipes), held)
	}
	open(t, all, "tokens")
	if _, err := all.Open(Flow{Owner: "other", Function: "downloads"}); err != nil {
		t.Errorf("another owner gets %v", err)
	}
	takeAll(pipes[0])
	open(t, all, "downloads")
	for _, p := range pipes {
		p.Close()
	}
	if a.Usage().Total() != 0 || all.bytes != 0 || len(all.byFlow) != 0 {
		t.Errorf("closed pipes hold %v, and %v", a.Usage(), all.byFlow)
	}
}

func TestPipes_FullOfSlowCallers_HoldTheWorkerUntilOneHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := NewPipes(limitedAccount())
		pipes, began := fillUntilHeld(t, all), time.Now()
		time.AfterFunc(BrakeLimit-time.Second, func() { takeAll(pipes[0]) })
		all.AwaitRoom(t.Context())
		if waited := time.Since(began); waited != BrakeLimit-time.Second || slices.ContainsFunc(pipes, isBroken) {
			t.Errorf("the worker has waited for %v, or a pipe is broken", waited)
		}
	})
}

func TestPipes_WorkerIsHeldForTheLimit_BreakOnlyCallersThatTookNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := limitedAccount()
		all := NewPipes(a)
		pipes, began := fillUntilHeld(t, all), time.Now()
		time.AfterFunc(time.Second, func() {
			pipes[0].Next(0)
			pipes[0].Sent()
		})
		all.AwaitRoom(t.Context())
		if held := a.Usage()[account.Pieces]; time.Since(began) != BrakeLimit || held > testLimit/4 {
			t.Errorf("after %v the pipes hold %d bytes", time.Since(began), held)
		}
		if isBroken(pipes[0]) || !errors.Is(pipes[1].Err(), ErrStalled) || isBroken(pipes[len(pipes)-1]) {
			t.Errorf("the reader has %v, the longest stalled %v", pipes[0].Err(), pipes[1].Err())
		}
	})
}

func TestPipes_WorkersDoNotWait_StayWithinTheOverdraft(t *testing.T) {
	for tasks, most := range map[int]int{0: testLimit / 2, testLimit: 2 << 20} {
		a := limitedAccount()
		a.Set(account.Tasks, tasks)
		all := NewPipes(a)
		reading, reader := open(t, all, "f"), &pipedWorker{}
		stalled := openMany(t, all, 100)
		for _, p := range stalled {
			reader.fill(reading)
			reading.Next(0)
			reading.Sent()
			new(pipedWorker).fill(p)
			if held := a.Usage()[account.Pieces]; held > most+testLimit/overdraftShare {
				t.Fatalf("beside %d bytes of tasks, the pipes hold %d", tasks, held)
			}
		}
		firstWhole := slices.IndexFunc(stalled, func(p *Pipe) bool { return !isBroken(p) })
		if firstWhole < 1 || slices.ContainsFunc(stalled[firstWhole:], isBroken) || isBroken(reading) {
			t.Errorf("the first whole pipe is %d, and the one that is read has %v", firstWhole, reading.Err())
		}
	}
}

func TestPieceTransit_MemoryIsNeeded_BreaksOnlyACallThatMissesItems(t *testing.T) {
	for _, isDelivered := range []bool{true, false} {
		a, woken := limitedAccount(), false
		s, w, atOwner := New(idleHolder{}, a, Options{MaxMemory: 1}), &pipedWorker{}, open(t, NewPipes(nil), "f")
		transit := s.NewPieceTransit(func() { woken = true })
		for number := range uint64(16) {
			transit.Add(w, 1, []Item{{Position: Position{Number: number + 1}, Kind: Data, Body: make([]byte, MaxItem)}})
		}
		if isDelivered {
			atOwner.Add(w, 1, transit.Unsent())
			transit.Sent(16)
		}
		for _, p := range openMany(t, s.Pipes(), 50) {
			new(pipedWorker).fill(p)
			defer p.Close()
		}
		transit.Shed()
		transit.Rewind()
		if atOwner.Add(w, 1, transit.Unsent()); !woken || MemoryBytes(transit.Unsent()) > 1000 || isBroken(atOwner) == isDelivered {
			t.Errorf("delivered %t: woken %t, %d items, %v", isDelivered, woken, len(transit.Unsent()), atOwner.Err())
		}
	}
}

func TestNext_LargeBatch_CountsAndNeedsPlentifulMemory(t *testing.T) {
	const batch = 128 << 10
	all := NewPipes(limitedAccount())
	p := open(t, all, "f")
	new(pipedWorker).fill(p)
	before := all.bytes
	if size := len(slices.Concat(p.Next(batch)...)); size <= batch/2 || size > batch || all.bytes != before+batch {
		t.Errorf("a batch has %d bytes, and counts as %d", size, all.bytes-before)
	}
	if p.Sent(); all.bytes >= before {
		t.Errorf("the pipes hold %d bytes after the batch, and %d before", all.bytes, before)
	}
	fillUntilHeld(t, all)
	if size := len(slices.Concat(p.Next(batch)...)); size > MaxItem {
		t.Errorf("with full pipes, a batch has %d bytes", size)
	}
}

func TestPipes_AllCallersReadWhileAWorkerWaits_NoneBreaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := limitedAccount()
		all := NewPipes(a)
		pipes := fillUntilHeld(t, all)
		a.Set(account.Tasks, testLimit) // so that reading does not end the wait
		go all.AwaitRoom(t.Context())
		for range 3 {
			time.Sleep(BrakeLimit * 2 / 3)
			for _, p := range pipes {
				p.Next(0)
				p.Sent()
			}
		}
		time.Sleep(time.Second)
		if slices.ContainsFunc(pipes, isBroken) || !all.isFull() {
			t.Errorf("a reader was cut, or the pipes have room: %v", !all.isFull())
		}
	})
}
