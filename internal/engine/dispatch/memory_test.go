package dispatch

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/store/memory"
)

const testMemory = 256 << 10

// enqueueUntilRefused returns how many tasks were accepted before a refusal that names the flag.
func enqueueUntilRefused(t *testing.T, d *Dispatcher, flag string, change func(int, *task.Task)) int {
	t.Helper()
	for i := range 1000 {
		tk := backlogTask(newID(), "x")
		change(i, &tk)
		if err := enqueue(d, tk).Err; err != nil {
			if !strings.Contains(err.Error(), flag) {
				t.Fatalf("%q does not name %s", err, flag)
			}
			return i
		}
	}
	t.Fatal("no task was refused")
	return 0
}

func TestEnqueue_OneLineFillsTheMemory_OthersAreAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: newStore(), Balance: balance.Options{MaxMemory: testMemory}})
		if err := d.SetFunctionLimits(t.Context(), "f", task.FunctionLimits{KeyOrder: task.StrictOrder}); err != nil {
			t.Fatal(err)
		}
		for _, who := range [][3]string{{"f", "alice", "blocked"}, {"f", "alice", "other"}, {"f", "bob", "blocked"}, {"g", "alice", "blocked"}} {
			if enqueueUntilRefused(t, d, "--memory", func(_ int, tk *task.Task) { tk.Function, tk.Owner, tk.Key = who[0], who[1], who[2] }) == 0 {
				t.Errorf("no task of %v was accepted", who)
			}
		}
		enqueueUntilRefused(t, d, "--memory", func(i int, tk *task.Task) { tk.Function = name(i) })
		if used := d.Account().Usage().Total(); used > testMemory+testMemory/7 {
			t.Errorf("%d bytes are in use, with a limit of %d", used, testMemory)
		}
		checkInvariants(t, d)
	})
}

func TestEnqueue_MemoryIsShort_BacklogGoesCold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 2000 // with their keys, three times the memory
		s := newBacklogStore(memory.New())
		d := open(t, Options{Store: s, Cold: s, Contents: s, Balance: balance.Options{MaxMemory: 4 * testMemory, MaxWarmTasks: 4000}})
		enqueueBacklog(t, d, n, func(i int, tk *task.Task) { tk.Key = name(i) })
		if cold := d.Info().Cold; cold < n/2 {
			t.Errorf("%d tasks of %d are cold", cold, n)
		}
		if ids := drainBacklog(t, d, n); len(ids) != n {
			t.Errorf("%d tasks of %d have run", len(ids), n)
		}
	})
}

func numberedFailure(attempt int) task.Failure {
	text := strings.Repeat(fmt.Sprintf("%4d", attempt), task.MaxFailureStack/4)
	return task.Failure{Reason: "DOWN", Message: text[:2000], Stack: text, Retry: true, RetryAfter: time.Millisecond}
}

// failOften lets the attempts of a new task with the ID "t" fail, with so little memory that they are abridged.
func failOften(t *testing.T, s Store, attempts int) (*Dispatcher, *session) {
	t.Helper()
	d, tk := open(t, Options{Store: s, Balance: balance.Options{MaxMemory: 16 << 10}}), backlogTask("t", "x")
	tk.MaxAttempts = 100
	mustEnqueue(t, d, tk)
	ses := attach(t, d, "w", 1, "f")
	for i := 1; i <= attempts; i++ {
		fail(ses, assigned(t, ses), numberedFailure(i))
		time.Sleep(time.Millisecond)
		synctest.Wait()
	}
	return d, ses
}

func TestAttempts_MemoryIsShort_StayWholeInTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failures, withStacks = 12, task.MaxStackBytes / task.MaxFailureStack
		d, ses := failOften(t, newStore(), failures)
		if held := d.Account().Usage()[account.Attempts]; held > 1024 {
			t.Errorf("the attempts take %d bytes", held)
		}
		for _, state := range []task.State{task.Running, task.Succeeded} {
			if state == task.Succeeded {
				answer(ses, assigned(t, ses), "")
			}
			r, err := d.Task(t.Context(), "t")
			if err != nil || r.State != state || len(r.Attempts) != failures+1 {
				t.Fatalf("got %+v, %v; want %v with %d attempts", r, err, state, failures+1)
			}
			for i, a := range r.Attempts[:failures] {
				want := numberedFailure(i + 1)
				if i < failures-withStacks {
					want.Stack = ""
				}
				if a.Failure.Message != want.Message || a.Stack() != want.Stack {
					t.Errorf("%v: attempt %d has %d bytes of its message and %d of its stack", state, a.Number, len(a.Failure.Message), len(a.Stack()))
				}
			}
		}
	})
}

func TestAttempts_StoredOnesCannotBeRead_TaskEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d, ses := failOften(t, s, 3)
		s.OnGet(func(context.Context, string) error { return errors.New("damaged") })
		answer(ses, assigned(t, ses), "")
		synctest.Wait()
		if s.OnGet(nil); stateIn(s, "t") != task.Succeeded || d.Info().StoreError != nil {
			t.Errorf("the task is %v, and the store's error %v", stateIn(s, "t"), d.Info().StoreError)
		}
	})
}

func TestResolve_CopiesOfAResult_CountAgainstTheQuota(t *testing.T) {
	for soft, copies := range map[bool]int{false: 3, true: 10} {
		synctest.Test(t, func(t *testing.T) {
			s, limits := newStore(), OwnerLimits{Bytes: 350_000, Soft: soft}
			d := openOn(t, s)
			d.LimitOwners(limits, nil)
			enqueueGraph(t, d, ownedBy("alice", dependent("root")))
			for i := range 10 {
				enqueueGraph(t, d, ownedBy("alice", dependent(name(i), "root")))
			}
			ses := attach(t, d, "w", 1, "root")
			answer(ses, assigned(t, ses), strings.Repeat("x", 100_000))
			synctest.Wait()
			if r, _ := d.Task(t.Context(), name(9)); d.Info().Queued != copies || !soft && !strings.Contains(r.Outcome.Failure.Message, "queued_bytes") {
				t.Errorf("%d tasks have a copy, want %d; the last is %+v", d.Info().Queued, copies, r)
			}
			d.Close()
			d = restart(t, s)
			defer d.Close()
			d.LimitOwners(limits, nil)
			if n := enqueueUntilRefused(t, d, "--principal-bytes", func(_ int, tk *task.Task) { tk.Owner, tk.Payload = "alice", make([]byte, 60_000) }); n > 0 {
				t.Errorf("after a restart, %d tasks are accepted beyond the quota", n)
			}
		})
	}
}

func TestAdopt_TasksExceedTheLimit_CountsAndQuotasHaveThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, payload = testWarm + 150, 1000
		d := adoptTooMany(t, n, false, func(_ int, tk *task.Task) { tk.Owner, tk.Payload = "alice", make([]byte, payload) })
		for _, l := range []OwnerLimits{{Tasks: n}, {Bytes: n * (&task.Task{Payload: make([]byte, payload)}).Bytes()}} {
			synctest.Wait()
			all, f, m := d.Info(), d.Functions("", 1)[0], d.Measures().Functions[0]
			if all.Queued+all.Scheduled != n || f.Queued+f.Scheduled != n || m.Queued+m.Scheduled != n {
				t.Errorf("want %d tasks in %+v, in %+v and in %+v", n, all.Counts, f, m)
			}
			d.LimitOwners(l, nil)
			if more := enqueueUntilRefused(t, d, "--principal-", func(_ int, tk *task.Task) { tk.Owner, tk.Function = "alice", "mail" }); more > 0 {
				t.Errorf("%d tasks are accepted beyond %+v", more, l)
			}
		}
		runInTurns(t, d, n)
		if c := d.Info().Counts; c.Queued+c.Scheduled != 0 {
			t.Errorf("%+v stay counted", c)
		}
	})
}
