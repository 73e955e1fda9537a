package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var strict = task.FunctionLimits{KeyOrder: task.StrictOrder}

func debounced(period time.Duration) task.FunctionLimits {
	return task.FunctionLimits{KeyDebounce: period}
}

// wantAttempts checks the tasks of all attempts so far.
func (r *rig) wantAttempts(want string) {
	r.t.Helper()
	var ids []string
	for _, a := range r.started {
		ids = append(ids, a.TaskID)
	}
	if got := strings.Join(ids, " "); got != want {
		r.t.Fatalf("%q have started, want %q", got, want)
	}
}

// finishAll answers and writes until nothing runs.
func (r *rig) finishAll() {
	for r.write(); len(r.running) > 0; r.write() {
		r.answer(0, nil)
	}
}

func (r *rig) ref(id string) Ref {
	r.t.Helper()
	ref, ok := r.s.Find(id)
	if !ok {
		r.t.Fatalf("there is no task %s", id)
	}
	return ref
}

func (r *rig) cancel(id string) {
	r.s.Cancel(r.now, r.ref(id), task.ReasonCancelled)
	r.settle()
}

// records returns the records of the next write, which it completes.
func (r *rig) records() (all []*task.Record) {
	for _, c := range r.s.Writes.Changes(nil) {
		all = append(all, c.Record.Clone())
	}
	r.s.Writes.Written(r.now)
	r.settle()
	return all
}

func TestStrictOrder_FirstTask_HoldsItsKeyUntilItsOutcomeIsOnDisk(t *testing.T) {
	r := newRig(t, Options{}, strict)
	r.join("w", 9)
	r.submit("a", 1, r.delayed(time.Second))
	r.submit("a", 1, enqueued, func(t *task.Task) { t.Priority = task.Urgent })
	r.submit("b", 1, enqueued)
	r.finishAll()
	r.pass(time.Second)
	r.answer(0, &task.Failure{Retry: true})
	r.write()
	r.wantAttempts("b/3 a/1")
	r.pass(time.Second)
	r.s.Leave(r.now, disconnected(r.now, r.running[0].ses))
	r.running = nil
	r.join("other", 9)
	r.pass(time.Minute)
	r.answer(0, &task.Failure{}) // for good
	r.s.Writes.Changes(nil)
	r.s.Writes.Unwritten(r.now)
	r.pass(time.Minute)
	r.wantAttempts("b/3 a/1 a/1 a/1")
	r.write()
	r.wantAttempts("b/3 a/1 a/1 a/1 a/2")
}

func TestStrictOrder_LaterTasksEnd_LeaveTheLine(t *testing.T) {
	r := newRig(t, Options{}, strict)
	r.join("w", 9)
	r.submit("", 2, enqueued)
	r.submit("", 1, enqueued, r.within(time.Second))
	r.submit("", 1, enqueued)
	r.cancel("/2")
	r.pass(time.Second)
	r.write()
	r.wantAttempts("/1")
	r.finishAll()
	r.wantAttempts("/1 /4")
}

func TestStrictOrder_FirstIsCancelledWhileItRuns_NextWaitsForItsHandler(t *testing.T) {
	r := newRig(t, Options{}, strict)
	r.join("w", 9)
	r.submit("a", 2, enqueued)
	r.cancel("a/1")
	r.write()
	r.wantAttempts("a/1")
	r.answer(0, &task.Failure{Reason: task.ReasonCancelled})
	r.wantAttempts("a/1 a/2")
}

func TestStrictOrder_LateResultOfALostAttempt_ReleasesTheNext(t *testing.T) {
	r := newRig(t, Options{}, strict)
	ses := r.join("w", 9)
	r.submit("a", 2, enqueued)
	r.write()
	lost := r.running[0]
	r.s.Posted(r.now, ses, lost.Token)
	r.s.Leave(r.now, disconnected(r.now, ses))
	r.join("other", 9)
	r.s.LateResult(r.now, &ses.Registration, &Result{TaskID: lost.TaskID, Attempt: lost.Attempt, Token: lost.Token})
	r.settle()
	r.wantAttempts("a/1")
	r.write()
	r.wantAttempts("a/1 a/2")
}

func TestRestore_LineInAnyOrder_RunsInThatOfItsAcceptance(t *testing.T) {
	for seed := range uint64(20) {
		before := newRig(t, Options{}, []task.FunctionLimits{strict, {}}[seed%2])
		before.submit("a", 6, enqueued)
		stored := before.records()
		rand.New(rand.NewPCG(seed, 1)).Shuffle(len(stored), func(i, j int) { stored[i], stored[j] = stored[j], stored[i] })
		r := newRig(t, Options{}, strict)
		r.tasks = len(stored)
		for _, record := range stored {
			r.s.Restore(r.now, record, r.now)
		}
		r.s.Restored()
		r.submit("a", 1, enqueued)
		r.join("w", 9)
		r.pass(time.Second)
		r.finishAll()
		r.wantAttempts("a/1 a/2 a/3 a/4 a/5 a/6 a/7")
	}
}

func TestRestore_LineWithoutItsSetting_RunsAllTasks(t *testing.T) {
	before := newRig(t, Options{}, strict)
	before.submit("a", 3, enqueued)
	r := newRig(t, Options{}, task.FunctionLimits{})
	for _, record := range before.records() {
		r.s.Restore(r.now, record, r.now)
	}
	r.join("w", 9)
	r.pass(0)
	r.wantStarted("a a a")
}

func TestStrictOrder_TurnedOnAndOff_AppliesToWaitingTasks(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{})
	r.join("w", 2)
	r.submit("a", 6, enqueued)
	r.answer(0, &task.Failure{Retry: true})
	r.limit(strict)
	r.answer(0, &task.Failure{Retry: true})
	r.pass(time.Minute)
	r.wantAttempts("a/1 a/2 a/3") // the first waits for the one that runs
	r.answer(0, nil)
	r.write()
	r.answer(0, nil)
	r.write()
	r.wantAttempts("a/1 a/2 a/3 a/1 a/2")
	r.limit(task.FunctionLimits{})
	r.wantAttempts("a/1 a/2 a/3 a/1 a/2 a/4")
	r.finishAll()
	r.wantAttempts("a/1 a/2 a/3 a/1 a/2 a/4 a/5 a/6")
}

func TestLines_DelayedTasks_CountAsKeys(t *testing.T) {
	r := newRig(t, Options{MaxKeys: 2}, strict)
	r.submit("a", 3, r.delayed(time.Minute))
	r.submit("b", 1, r.delayed(time.Minute))
	r.refused("c", TooManyKeys, r.delayed(time.Minute))
	if keys, total := r.s.Keys(r.now, "f", "", 1); total != 2 || keys[0].Key != "a" || keys[0].Behind != 2 {
		t.Errorf("%+v of %d keys", keys, total)
	}
	r.cancel("b/4")
	r.write()
	r.submit("c", 1, enqueued)
}

func TestLines_OnLimitRefuse_CountsTheLineButDoesNotRefuseForIt(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{KeyOrder: task.StrictOrder, KeyMaxRunning: 3, OnLimit: task.Refuse})
	r.join("w", 9)
	r.submit("a", 3, enqueued)
	r.refused("a", RateLimited, enqueued)
	r.wantAttempts("a/1")
}

func TestDebounce_Burst_BecomesOneRunOfTheLatest(t *testing.T) {
	r := newRig(t, Options{}, debounced(10*time.Second))
	r.join("w", 9)
	r.submit("a", 2, enqueued, r.within(time.Second)) // the time to live begins after the wait
	r.submit("b", 1, enqueued, r.within(time.Second))
	r.wantSuperseded()
	r.write()
	r.pass(9 * time.Second)
	r.submit("a", 1, enqueued)
	r.write()
	r.wantSuperseded("a/1", "a/2")
	r.pass(10*time.Second - 1)
	r.wantAttempts("b/3")
	r.pass(1)
	r.wantAttempts("b/3 a/4")
}

func TestDebounce_NewTaskIsNotStored_ReplacesNone(t *testing.T) {
	r := newRig(t, Options{}, debounced(time.Second))
	r.join("w", 9)
	r.submit("a", 1, enqueued)
	r.write()
	r.submit("a", 1, enqueued)
	r.s.Writes.Changes(nil)
	r.s.Writes.Unwritten(r.now)
	r.pass(time.Minute)
	r.wantAttempts("a/1")
}

func TestDebounce_TaskHasStarted_IsFollowedByTheLatest(t *testing.T) {
	r := newRig(t, Options{}, debounced(time.Second))
	r.join("w", 9)
	r.submit("a", 1, enqueued)
	r.pass(time.Second)
	r.answer(0, &task.Failure{Retry: true, RetryAfter: time.Minute})
	r.submit("a", 2, enqueued)
	r.write()
	r.pass(time.Minute)
	r.wantSuperseded("a/2")
	r.finishAll()
	r.wantAttempts("a/1 a/1 a/3")
}

func TestDebounce_Callback_NeitherWaitsNorReplaces(t *testing.T) {
	r := newRig(t, Options{}, debounced(time.Minute))
	r.join("w", 9)
	r.callback()
	r.callback()
	r.finishAll()
	r.wantStarted("a a")
}

func TestDebounce_ConstantTraffic_RunsEveryTenPeriods(t *testing.T) {
	r := newRig(t, Options{}, debounced(time.Second))
	r.join("w", 9)
	for range 100 {
		r.submit("a", 1, enqueued)
		r.finishAll()
		r.pass(250 * time.Millisecond)
	}
	if starts := r.starts("a"); len(starts) != 2 || starts[0].Sub(start) != 10*time.Second || starts[1].Sub(start) != 20*time.Second {
		t.Errorf("runs at %v after %v", starts, start)
	}
}

func TestDebounce_TrafficIsFasterThanTheWorker_KeyKeepsItsTurn(t *testing.T) {
	r := newRig(t, Options{}, debounced(time.Millisecond))
	r.join("w", 1)
	for i := range 200 {
		r.submit("hot", 1, enqueued)
		r.submit(fmt.Sprint("k", i), 1, enqueued)
		r.write()
		if r.pass(500 * time.Microsecond); i%2 == 0 && len(r.running) > 0 {
			r.answer(0, nil)
		}
	}
	if len(r.starts("hot")) == 0 {
		t.Errorf("the key had none of %d turns", len(r.started))
	}
}

func TestKeepLatest_OlderTaskWaitsForARetry_DoesNotRunAfterTheNewer(t *testing.T) {
	l := task.FunctionLimits{KeyMaxRunning: 1, OnLimit: task.KeepLatest}
	retry := &task.Failure{Retry: true, RetryAfter: time.Second}
	for name, steps := range map[string]func(*rig){
		"the newer is queued":   func(r *rig) { r.submit("a", 1, enqueued); r.write(); r.answer(0, retry) },
		"the newer comes later": func(r *rig) { r.answer(0, retry); r.submit("a", 1, enqueued) },
		"the setting comes later": func(r *rig) {
			r.limit(task.FunctionLimits{})
			r.answer(0, retry)
			r.limit(l)
			r.submit("a", 1, enqueued)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{}, l)
			r.join("w", 9)
			r.submit("a", 1, enqueued)
			steps(r)
			r.finishAll()
			r.pass(time.Minute)
			r.wantAttempts("a/1 a/2")
			r.wantSuperseded("a/1")
		})
	}
}

func TestLimitsByPattern_EachKey_HasItsOwn(t *testing.T) {
	l := task.FunctionLimits{
		KeyMaxRunning: 1, KeyMaxRunningFor: []task.KeyMaxRunning{{Pattern: "p*", MaxRunning: 2}, {Pattern: "pro"}},
		KeyRateFor: []task.KeyRate{{Pattern: "pro", Rate: task.Rate{Count: 1, Per: time.Minute, Burst: 3}}},
	}
	r := newRig(t, Options{}, l)
	r.join("w", 99)
	for _, key := range []string{"a", "paid", "pro"} {
		r.submit(key, 5)
	}
	r.wantStarted("a paid paid pro pro pro")
	r.pass(time.Minute)
	l.KeyMaxRunningFor, l.OnLimit = append(slices.Clone(l.KeyMaxRunningFor), task.KeyMaxRunning{Pattern: "a", MaxRunning: 2}), task.Refuse
	r.limit(l)
	r.wantStarted("a paid paid pro pro pro pro a")
	if _, err := r.try("paid"); err == nil || !strings.HasSuffix(err.Error(), "at a time, 2") {
		t.Errorf("a task at the limit of its pattern: %v", err)
	}
}

// BenchmarkLimitNotReached measures a durable task from its acceptance until its outcome is
// written, with limits that hold no task back. Each round has one task for each key.
func BenchmarkLimitNotReached(b *testing.B) {
	high := task.Rate{Count: task.MaxLimit, Per: time.Millisecond}
	for _, c := range []struct {
		name   string
		limits task.FunctionLimits
	}{
		{"none", task.FunctionLimits{}},
		{"max-running", task.FunctionLimits{Scope: task.ScopeCluster, MaxRunning: task.MaxLimit}},
		{"rate", task.FunctionLimits{Scope: task.ScopeCluster, Rate: high}},
		{"patterns", task.FunctionLimits{KeyMaxRunningFor: []task.KeyMaxRunning{{Pattern: "k1*", MaxRunning: 9}}}},
		{"strict", strict},
	} {
		b.Run(c.name, func(b *testing.B) { benchmarkRounds(b, c.limits) })
	}
}

func benchmarkRounds(b *testing.B, l task.FunctionLimits) {
	s, now, tasks := New(Options{}), start, make([]task.Task, 100)
	s.LimitFunction(now, "f", l)
	ses := s.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: len(tasks)})
	for i := range tasks {
		tasks[i] = task.Task{ID: fmt.Sprint(i), Key: fmt.Sprint("k", i), Function: "f", Deadline: now.Add(24 * time.Hour), MaxAttempts: 1}
		enqueued(&tasks[i])
	}
	var changes []task.Change
	var results []Result
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, _, err := s.Submit(now, &tasks[i%len(tasks)]); err != nil {
			b.Fatal(err)
		}
		if now = now.Add(time.Microsecond); (i+1)%len(tasks) != 0 {
			continue
		}
		results = results[:0]
		for _, e := range s.Take() {
			results = append(results, Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token})
		}
		changes = s.Writes.Changes(changes[:0])
		s.Writes.Written(now)
		for i := range results {
			s.Result(now, ses, &results[i])
		}
		changes = s.Writes.Changes(changes[:0])
		s.Writes.Written(now)
		s.Take()
	}
}
