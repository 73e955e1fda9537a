package inflight

import (
	"math"
	"testing"
)

// Number 0 means that a task has no slot.
func TestTable_GenerationWraps_NoNumberIsZeroOrComesTwice(t *testing.T) {
	var table Table[string]
	first, second := "first", "second"
	one := table.Put(&first)
	table.Remove(one)
	if table.Get(one) != nil {
		t.Error("a removed task is found")
	}
	table.slots[0].generation = math.MaxUint32
	two := table.Put(&second)
	if two == 0 || table.Get(two) != &second || table.Get(0) != nil {
		t.Errorf("number %x", two)
	}
	for task := range table.All() {
		if task != &second {
			t.Errorf("%q is in flight", *task)
		}
	}
}

func admitted(turn chan struct{}) bool {
	if turn == nil {
		return true
	}
	select {
	case <-turn:
		return true
	default:
		return false
	}
}

func TestLimiter_CallbackSubmits_GoesFirstAndWaitsForNoCallback(t *testing.T) {
	l := Limiter{Bound: 1}
	if !admitted(l.Acquire(false)) {
		t.Fatal("the first task waits")
	}
	outside, inside := l.Acquire(false), l.Acquire(true)
	l.Call()
	l.Release()
	if admitted(outside) || !admitted(inside) {
		t.Error("while the callback runs, only its own task may go")
	}
	l.Release()
	if admitted(outside) {
		t.Error("a caller does not wait for the callback")
	}
	l.Return(1)
	if !admitted(outside) {
		t.Error("a caller waits though there is room")
	}
}

func TestLimiter_AdmittedMeanwhile_WithdrawGivesThePlaceOn(t *testing.T) {
	l := Limiter{Bound: 1}
	l.Acquire(false)
	first, second := l.Acquire(false), l.Acquire(false)
	l.Release()
	l.Withdraw(first)
	if !admitted(second) || l.Unfinished() != 1 || l.Waiting() != 0 {
		t.Errorf("%d unfinished, %d wait", l.Unfinished(), l.Waiting())
	}
	third := l.Acquire(false)
	l.Close()
	if !admitted(third) || !admitted(l.Acquire(false)) {
		t.Error("a closed limiter holds up callers")
	}
}
