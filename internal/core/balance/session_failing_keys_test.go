package balance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"reparto/internal/core/task"
)

var errorOfHandler = &task.Failure{Reason: "HANDLER_ERROR"}

// call runs one task of a key, which fails if fails says so for its worker. It returns that worker.
func (r *rig) call(key string, fails func(worker string) bool) string {
	r.now = r.now.Add(time.Millisecond)
	r.submit(key, 1)
	r.now = r.now.Add(time.Millisecond)
	worker := r.lastWorker()
	if fails(worker) {
		r.answerLast(errorOfHandler)
	} else {
		r.answerLast(nil)
	}
	return worker
}

func anywhere(string) bool { return true }
func nowhere(string) bool  { return false }

func onlyAt(broken string) func(string) bool {
	return func(worker string) bool { return worker == broken }
}

// alarms returns the IDs of the failing workers, or "function" if the function is failing.
func (r *rig) alarms() string {
	facts := r.s.Pools.factsOf(r.now, r.s.functions["f"])
	if facts.Failing != nil {
		return "function"
	}
	var ids []string
	for _, w := range facts.FailingWorkers {
		ids = append(ids, w.WorkerID)
	}
	return strings.Join(ids, " ")
}

func TestFailingKey_BadRequestsOfOneChat_MoveOnlyThatChat(t *testing.T) {
	for _, bad := range []int{5, 6, 40} {
		r := poolRig(t, byKey, 1, 1, 1)
		r.call("k0", nowhere)
		homes := r.homes(30)
		home := homes[0]
		neighbour := fmt.Sprint("k", slices.IndexFunc(homes, func(w string) bool { return w != home }))
		for n := range bad {
			if worker := r.call("k0", anywhere); n <= FailingStreak && (worker == home) != (n < FailingStreak) {
				t.Errorf("%d bad: request %d went to %s, and the chat's worker is %s", bad, n+1, worker, home)
			}
			r.call(neighbour, nowhere)
			if got := r.alarms(); got != "" {
				t.Fatalf("%d bad: after request %d, %s is failing", bad, n+1, got)
			}
		}
		for range 12 { // its caller has corrected the requests
			r.call("k0", nowhere)
			if got := r.alarms(); got != "" {
				t.Fatalf("%d bad: after a good request, %s is failing", bad, got)
			}
		}
		if got := r.homes(30); !slices.Equal(got, homes) {
			t.Errorf("%d bad: the chats have moved from %v to %v", bad, homes, got)
		}
	}
}

func TestFailingKey_KeyIsMoved_OtherKeysKeepTheWorker(t *testing.T) {
	r := poolRig(t, byKey, 1, 1, 1)
	r.call("k0", nowhere)
	homes := r.homes(30)
	for range 6 {
		r.call("k0", anywhere)
	}
	if got := r.s.Failing.Of("f"); r.alarms() != "" || got.Workers+got.Unblamed+got.HeldSlots > 0 {
		t.Errorf("%q is failing, and the pool is %+v", r.alarms(), got)
	}
	for i, home := range homes[1:] {
		if got := r.call(fmt.Sprint("k", i+1), nowhere); got != home {
			t.Errorf("k%d has moved from %s to %s", i+1, home, got)
		}
	}
}

func TestFailingKey_KeySucceedsElsewhere_TheWorkerIsFailing(t *testing.T) {
	r := poolRig(t, byKey, 1, 1, 1)
	home := r.call("chat", nowhere)
	var seen string
	for range 14 {
		mark := "."
		if r.call("chat", onlyAt(home)) == home {
			mark = "x"
		}
		seen += mark
	}
	if !strings.HasPrefix(seen, "xxxxx....x") || strings.Count(seen, "x") > 7 || r.alarms() != home {
		t.Errorf("the calls were %s, and %q is failing; want %s", seen, r.alarms(), home)
	}
}

// Each of four callers always meets the same of four workers, until a key is moved.
func TestFailingKey_CallersInStepWithTheTurns_OnlyABrokenWorkerIsFailing(t *testing.T) {
	for _, l := range []task.FunctionLimits{{}, leastBusy} {
		broken, healthy := poolRig(t, l, 1, 1, 1, 1), poolRig(t, l, 1, 1, 1, 1)
		for n := range 100 {
			key := fmt.Sprint("k", n%4)
			broken.call(key, onlyAt("w0"))
			healthy.call(key, func(string) bool { return key == "k0" })
			if got := healthy.alarms(); got != "" {
				t.Fatalf("%v: the bad payloads of one key have made %s failing", l.Balance, got)
			}
		}
		if got := broken.alarms(); got != "w0" {
			t.Errorf("%v: %q is failing, want w0", l.Balance, got)
		}
	}
}

func TestFailingKey_ErrorOfASecondKeyOrOfNone_CountsAsAnyStreak(t *testing.T) {
	for _, second := range []string{"other", ""} {
		r := poolRig(t, task.FunctionLimits{}, 1, 1)
		for n := range FailingStreak {
			r.call(map[bool]string{true: second, false: "chat"}[n == 2], onlyAt("w0"))
			r.call("good", nowhere)
		}
		if got := r.alarms(); got != "w0" {
			t.Errorf("second key %q: %q is failing, want w0", second, got)
		}
	}
}

func TestFailingKey_AllTasksHaveOneKeyAndFail_TheFunctionIsFailing(t *testing.T) {
	for _, slots := range [][]int{{1}, {1, 1}, {1, 1, 1, 1}} {
		for _, l := range []task.FunctionLimits{{}, byKey} {
			r := poolRig(t, l, slots...)
			for range FailingStreak * len(slots) {
				r.call("tenant", anywhere)
			}
			if r.alarms() != "function" || r.s.Failing.Of("f").Unblamed == 0 {
				t.Errorf("%v, %v: %q is failing, want the function", slots, l.Balance, r.alarms())
			}
			r.call("tenant", nowhere)
			if got := r.alarms(); got != "" {
				t.Errorf("%v, %v: after a success, %s is failing", slots, l.Balance, got)
			}
		}
	}
}

func TestFailingKey_NoOtherWorkerIsFree_TheKeyDoesNotWait(t *testing.T) {
	r := poolRig(t, byKey, 1, 1)
	var home string
	for range FailingStreak {
		home = r.call("chat", anywhere)
	}
	r.submit("chat", 2)
	if first, second := r.running[0].ses.WorkerID, r.running[1].ses.WorkerID; first == home || second != home {
		t.Errorf("the tasks went to %s and %s; want %s last", first, second, home)
	}
}

func TestFailingKey_RuleIsOff_NoKeyMoves(t *testing.T) {
	r := newRig(t, Options{NoFailingWorkerAvoidance: true}, byKey)
	r.join("w0", 1)
	r.join("w1", 1)
	for range 20 {
		r.call("chat", anywhere)
	}
	if got := countByWorker(r.started); len(got) != 1 {
		t.Errorf("the workers have got %v", got)
	}
}

func TestFailingKey_EndlessKeys_TakeOneCountedEntryForEachWorker(t *testing.T) {
	r := poolRig(t, task.FunctionLimits{}, 1, 1, 1)
	for n := range 300 { // each worker fails every other task
		r.call(fmt.Sprint("k", n), func(string) bool { return n%6 >= 3 })
	}
	with, keys := r.s.Memory(), r.s.Failing.keys
	r.s.Failing.keys = nil
	without := r.s.Memory()
	r.s.Failing.keys = keys
	if got := with.Keys - without.Keys; got != 3*streakKeyBytes {
		t.Errorf("the streaks count as %d bytes, want %d", got, 3*streakKeyBytes)
	}
	for _, a := range r.started[:3] {
		r.s.Leave(r.now, disconnected(r.now, a.ses))
		r.settle()
	}
	if r.s.Failing.keys != nil {
		t.Errorf("without workers, the keys are %v", r.s.Failing.keys)
	}
	if size := unsafe.Sizeof(health{}); size > healthBytes {
		t.Errorf("a health takes %d bytes, and counts as %d", size, healthBytes)
	}
}
