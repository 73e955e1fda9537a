package balance

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var (
	leastBusy = task.FunctionLimits{Balance: task.LeastBusy}
	byKey     = task.FunctionLimits{Balance: task.ByKey}
)

// poolRig returns a rig with the workers w0, w1, … and their slots.
func poolRig(t *testing.T, l task.FunctionLimits, slots ...int) *rig {
	r := newRig(t, Options{}, l)
	for i, n := range slots {
		r.join(fmt.Sprint("w", i), n)
	}
	return r
}

// lastWorker returns the worker of the latest attempt.
func (r *rig) lastWorker() string { return r.started[len(r.started)-1].ses.WorkerID }

func (r *rig) answerLast(f *task.Failure) { r.answer(len(r.running)-1, f) }

func countByWorker(attempts []attempt) map[string]int {
	counts := map[string]int{}
	for _, a := range attempts {
		counts[a.ses.WorkerID]++
	}
	return counts
}

func (r *rig) wantByWorker(attempts []attempt, want string) {
	r.t.Helper()
	if got := fmt.Sprint(countByWorker(attempts)); got != want {
		r.t.Errorf("the workers have got %s, want %s", got, want)
	}
}

// homes runs a task for each of n keys, one at a time, and returns their workers.
func (r *rig) homes(n int) (workers []string) {
	for i := range n {
		r.submit(fmt.Sprint("k", i), 1)
		workers = append(workers, r.lastWorker())
		r.answerLast(nil)
	}
	return workers
}

func eachPolicy(t *testing.T, test func(t *testing.T, l task.FunctionLimits)) {
	t.Run("least-busy", func(t *testing.T) { test(t, leastBusy) })
	t.Run("by-key", func(t *testing.T) { test(t, byKey) })
}

func TestLeastBusy_UnequalSlots_AreTheWeights(t *testing.T) {
	eachPolicy(t, func(t *testing.T, l task.FunctionLimits) { // the tasks have no key
		r := poolRig(t, l, 40, 20, 4)
		r.submit("", 32)
		r.wantByWorker(r.running, "map[w0:20 w1:10 w2:2]")
	})
}

func TestLeastBusy_IdleWorkers_TakeExactTurns(t *testing.T) {
	for _, workers := range []int{3, 40} {
		r := poolRig(t, leastBusy, slices.Repeat([]int{8}, workers)...)
		for i, got := range r.homes(3 * workers) {
			if want := fmt.Sprint("w", i%workers); got != want {
				t.Fatalf("task %d of %d workers went to %s, want %s", i, workers, got, want)
			}
		}
	}
}

func TestLeastBusy_OneWorkerHangs_TheOthersShareItsTurns(t *testing.T) {
	r := poolRig(t, leastBusy, 64, 64, 64, 64)
	r.submit("", 1)
	r.homes(119)
	r.wantByWorker(r.started, "map[w0:1 w1:40 w2:40 w3:39]")
}

func TestLeastBusy_TasksOfAnotherFunction_CountAsLoad(t *testing.T) {
	r := poolRig(t, leastBusy, 8)
	r.s.Join(r.now, Registration{WorkerID: "both", Functions: []string{"f", "g"}, Slots: 8})
	r.submit("", 4, func(t *task.Task) { t.Function = "g" })
	r.submit("", 4)
	r.wantByWorker(r.running, "map[both:4 w0:4]")
}

func TestLeastBusy_ManyNeighboursHang_EachGetsOneTask(t *testing.T) {
	r := poolRig(t, leastBusy)
	r.unchecked = true
	for i := range 100 {
		r.join(fmt.Sprintf("w%02d", i), 64)
	}
	for range 2000 {
		r.submit("", 1)
		if r.lastWorker() >= "w40" {
			r.answerLast(nil)
		}
	}
	if len(r.running) != 40 {
		t.Errorf("40 hung workers have %d tasks", len(r.running))
	}
}

func TestPolicies_WorkerFailsAtOnce_GetsAtMostItsShare(t *testing.T) {
	for reason, want := range map[string][2]int{
		"NO_MODEL":      {200, 300}, // a reason of its own is no error, so the worker is not passed over
		"HANDLER_ERROR": {15, 60},   // one turn in ten
	} {
		eachPolicy(t, func(t *testing.T, l task.FunctionLimits) {
			r := poolRig(t, l, 64, 64, 64, 64)
			for i := range 1000 {
				r.submit(fmt.Sprint("k", i), 1)
				if r.lastWorker() == "w0" {
					r.answerLast(&task.Failure{Reason: reason})
				} else if len(r.running) > 30 {
					r.answer(0, nil)
				}
			}
			if failed := countByWorker(r.started)["w0"]; failed < want[0] || failed > want[1] {
				t.Errorf("one of four workers has failed %d of 1000 tasks with %s", failed, reason)
			}
		})
	}
}

func TestPolicies_FailingWorkerRecovers_GetsItsShareAgain(t *testing.T) {
	eachPolicy(t, func(t *testing.T, l task.FunctionLimits) {
		r := poolRig(t, l, 64, 64, 64, 64)
		for i := range 200 {
			r.submit(fmt.Sprint("k", i), 1)
			if r.lastWorker() == "w0" {
				r.answerLast(&task.Failure{Reason: "HANDLER_ERROR"})
			} else {
				r.answerLast(nil)
			}
		}
		r.homes(100)
		r.started = nil
		r.homes(400)
		if got := countByWorker(r.started)["w0"]; got < 70 {
			t.Errorf("it has got %d of 400 tasks", got)
		}
	})
}

func TestPolicies_ColdWorkerJoinsABusyPool_StartsSlowly(t *testing.T) {
	eachPolicy(t, func(t *testing.T, l task.FunctionLimits) {
		r := poolRig(t, l, 64, 64, 64)
		r.submit("", 90)
		r.join("cold", 64)
		for i := range 20 {
			r.submit(fmt.Sprint("k", i), 1)
		}
		if got := countByWorker(r.running)["cold"]; got < 5 || got > 10 {
			t.Errorf("it has got %d of the next 20 tasks", got)
		}
		for range 100 { // the other workers finish nothing
			r.submit("", 1)
			if r.lastWorker() == "cold" {
				r.answerLast(nil)
			}
		}
		r.started = nil
		r.submit("", 10)
		r.wantByWorker(r.started, "map[cold:10]")
	})
}

func TestPolicies_DrainingOrCongestedWorker_IsSkipped(t *testing.T) {
	eachPolicy(t, func(t *testing.T, l task.FunctionLimits) {
		r := poolRig(t, l, 20)
		r.s.Drain(r.join("draining", 20))
		r.join("slow", 20).SetCongested(true)
		for i := range 25 {
			r.submit(fmt.Sprint("k", i), 1)
		}
		r.wantByWorker(r.started[:20], "map[w0:20]")
		r.wantByWorker(r.started[20:], "map[slow:5]")
	})
}

func TestPolicies_BigTask_GoesOnlyToWorkersThatAcceptIt(t *testing.T) {
	eachPolicy(t, func(t *testing.T, l task.FunctionLimits) {
		r := poolRig(t, l, 20)
		r.s.Join(r.now, Registration{WorkerID: "small", Functions: []string{"f"}, Slots: 20, MaxPayload: 4})
		for i := range 10 {
			r.submit(fmt.Sprint("k", i), 1, func(t *task.Task) { t.Payload = make([]byte, 5) })
		}
		r.wantByWorker(r.started, "map[w0:10]")
	})
}

func TestPolicies_BigTaskPassesOneThatFitsNoWorker_FollowsThePolicy(t *testing.T) {
	sized := func(bytes int) func(*task.Task) { return func(t *task.Task) { t.Payload = make([]byte, bytes) } }
	r := poolRig(t, leastBusy)
	for _, w := range []Registration{
		{WorkerID: "small", Slots: 1, MaxPayload: 4},
		{WorkerID: "few", Slots: 4, MaxPayload: 8},
		{WorkerID: "many", Slots: 16, MaxPayload: 8},
	} {
		w.Functions = []string{"f"}
		r.s.Join(r.now, w)
	}
	r.submit("", 1, sized(9), ownedBy("other"))
	r.submit("", 5, sized(5))
	r.wantByWorker(r.started, "map[few:1 many:4]")
}

func TestPolicies_Removed_TurnsAreExactAgain(t *testing.T) {
	eachPolicy(t, func(t *testing.T, l task.FunctionLimits) {
		r := poolRig(t, l, 40, 20, 20)
		r.submit("a", 8)
		r.limit(task.FunctionLimits{})
		r.submit("a", 9)
		r.wantByWorker(r.started[8:], "map[w0:3 w1:3 w2:3]")
	})
}

// Balancers of different versions must agree on these.
func TestByKey_Ranks_NeverChange(t *testing.T) {
	r := poolRig(t, byKey, 4, 4, 4, 8)
	if got := fmt.Sprint(r.homes(12)); got != "[w1 w3 w3 w0 w0 w1 w1 w3 w0 w0 w0 w3]" {
		t.Error(got)
	}
}

func TestByKey_ManyWorkers_ShareTheKeysEvenly(t *testing.T) {
	r := poolRig(t, byKey, slices.Repeat([]int{4}, 40)...)
	r.unchecked = true
	r.homes(20_000)
	counts := slices.Collect(maps.Values(countByWorker(r.started)))
	if len(counts) != 40 || slices.Min(counts) < 420 || slices.Max(counts) > 580 {
		t.Errorf("the workers have %v keys, want about 500 each", counts)
	}
}

func TestByKey_OtherOrderSlotsAndOwner_SameWorkers(t *testing.T) {
	first, second := poolRig(t, byKey, 4, 4, 4), poolRig(t, task.FunctionLimits{})
	for _, id := range []string{"w2", "gone", "w0", "w1"} {
		second.join(id, 9)
	}
	second.s.Leave(second.now, disconnected(second.now, second.s.FindSession("gone")))
	second.limit(byKey)
	for i, want := range first.homes(200) {
		second.submit(fmt.Sprint("k", i), 1, ownedBy("other"))
		if got := second.lastWorker(); got != want {
			t.Fatalf("key %d is at %s and at %s", i, want, got)
		}
		second.answerLast(nil)
	}
}

func TestByKey_WorkerJoinsAndLeaves_OnlyItsShareMoves(t *testing.T) {
	r := poolRig(t, byKey, 4, 4, 4)
	before := r.homes(1000)
	ses, moved := r.join("new", 4), 0
	for i, w := range r.homes(1000) {
		if w == "new" {
			moved++
		} else if w != before[i] {
			t.Fatalf("key %d has moved from %s to %s", i, before[i], w)
		}
	}
	if moved < 200 || moved > 300 {
		t.Errorf("the fourth worker took %d of 1000 keys", moved)
	}
	r.s.Leave(r.now, disconnected(r.now, ses))
	if !slices.Equal(r.homes(1000), before) {
		t.Error("the keys have not returned")
	}
}

func TestByKey_RollingDeploy_OnlyFixedIDsKeepTheirKeys(t *testing.T) {
	for suffix, keeps := range map[string]bool{"": true, "-new": false} {
		r := poolRig(t, byKey, 4, 4, 4, 4)
		before := r.homes(200)
		for i := range 4 {
			id := fmt.Sprint("w", i)
			r.s.Leave(r.now, disconnected(r.now, r.s.FindSession(id)))
			r.homes(10) // nothing waits for the worker
			r.join(id+suffix, 4)
		}
		stayed := 0
		for i, w := range r.homes(200) {
			stayed += btoi(w == before[i]+suffix)
		}
		if keeps != (stayed == 200) {
			t.Errorf("with the suffix %q, %d of 200 keys have stayed", suffix, stayed)
		}
	}
}

func TestByKey_HotKey_SpreadsOverAllWorkers(t *testing.T) {
	r := poolRig(t, byKey, 64, 64, 64, 64)
	for _, step := range []struct {
		tasks int
		want  []int
	}{{4, []int{4}}, {1, []int{1, 4}}, {7, []int{4, 4, 4}}, {1, []int{1, 4, 4, 4}}, {7, []int{2, 6, 6, 6}}} {
		r.submit("hot", step.tasks)
		if got := slices.Sorted(maps.Values(countByWorker(r.running))); !slices.Equal(got, step.want) {
			t.Fatalf("the workers have %v tasks, want %v", got, step.want)
		}
	}
}

func TestByKey_WorkerOfTheKeyIsFull_TheTaskDoesNotWait(t *testing.T) {
	r := poolRig(t, byKey, 1, 1, 1)
	r.submit("a", 3)
	r.wantByWorker(r.running, "map[w0:1 w1:1 w2:1]")
}

func TestByKey_OneTaskOfAKeyAtATime_StaysAtAWorkerWithOneSlot(t *testing.T) {
	for name, l := range map[string]task.FunctionLimits{
		"key-max-running": {Balance: task.ByKey, KeyMaxRunning: 1},
		"max-running":     {Balance: task.ByKey, MaxRunning: 1},
		"strict order":    {Balance: task.ByKey, KeyOrder: task.StrictOrder},
	} {
		t.Run(name, func(t *testing.T) {
			r := poolRig(t, l, 1, 1, 1)
			r.submit("a", 5, enqueued)
			for r.write(); len(r.running) > 0; r.write() {
				r.answer(0, nil)
			}
			r.wantByWorker(r.started, fmt.Sprintf("map[%s:5]", r.started[0].ses.WorkerID))
		})
	}
}

func TestByKey_KeepFirst_EachJobOfAKeyRunsAtItsWorker(t *testing.T) {
	r := poolRig(t, task.FunctionLimits{Balance: task.ByKey, OnLimit: task.KeepFirst}, 1, 1, 1)
	for range 4 {
		r.submit("a", 1, enqueued)
		r.write()
		if _, err := r.try("a", enqueued); err == nil {
			t.Fatal("a duplicate was accepted")
		}
		r.answer(0, nil)
		r.write()
	}
	r.wantByWorker(r.started, fmt.Sprintf("map[%s:4]", r.started[0].ses.WorkerID))
}

func TestByKey_Retries_TakeTurns(t *testing.T) {
	for _, reason := range []string{"BUSY", task.ReasonCancelled} {
		r := poolRig(t, byKey, 4, 4, 4)
		r.submit("a", 1)
		for range 2 {
			r.answer(0, &task.Failure{Reason: reason, Retry: true})
			r.pass(time.Minute)
		}
		if at := countByWorker(r.started[1:]); len(at) != 2 {
			t.Errorf("after %s, the retries ran at %v", reason, at)
		}
	}
}

func TestByKey_WorkerIsLostAndRestarts_TheRetryGoesToTheLeastBusy(t *testing.T) {
	r := poolRig(t, byKey, 4, 4, 4)
	lost := r.submit("a", 1)
	home := r.lastWorker()
	r.s.Leave(r.now, Leaving{Session: r.started[0].ses, Heard: r.now})
	r.join(home, 4)
	r.submit("a", 1)
	r.wantByWorker(r.started, "map["+home+":2]")
	r.pass(time.Minute)
	if retry := r.started[len(r.started)-1]; retry.TaskID != lost || retry.ses.WorkerID == home {
		t.Errorf("%s has started last, at %s; want %s at another worker than %s", retry.TaskID, r.lastWorker(), lost, home)
	}
}

func TestByKey_ForeignTask_FollowsItsKeyUnlessItIsARetry(t *testing.T) {
	for counted, wantWorkers := range map[uint8]int{1: 1, 2: 3} {
		r := poolRig(t, byKey, 4, 4, 4)
		r.submit("a", 3, func(t *task.Task) { t.Foreign, t.ForeignCounted = int32(counted), counted })
		if at := countByWorker(r.started); len(at) != wantWorkers {
			t.Errorf("attempts with the number %d ran at %v", counted, at)
		}
	}
}
