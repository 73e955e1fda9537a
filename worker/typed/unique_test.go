package typed_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/client/schedules"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

// uniqueJobs is a balancer with the unique job f.
type uniqueJobs struct {
	*testing.T
	b   *repartotest.Balancer
	c   *client.Client
	job typed.Job[int]
}

func startUniqueJobs(t *testing.T) uniqueJobs {
	b := repartotest.Start(t)
	return uniqueJobs{t, b, b.Client(), typed.DefineJob[int]("f").Unique()}
}

func (u uniqueJobs) check(_ any, err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u uniqueJobs) enqueue(n int, options ...typed.Options) string {
	u.Helper()
	id, err := u.job.Enqueue(u.Context(), u.c, n, options...)
	u.check(nil, err)
	return id
}

func (u uniqueJobs) keepFirst() {
	u.Helper()
	limits := admin.FunctionLimits{OnLimit: admin.KeepFirst, Scope: admin.ScopeCluster}
	u.check(nil, admin.New(u.c).SetFunctionLimits(u.Context(), "f", limits))
}

func (u uniqueJobs) wantTasks(want ...int) {
	u.Helper()
	if got := repartotest.Enqueued(u.Context(), u.b, u.job); !slices.Equal(got, want) {
		u.Errorf("the tasks are %v; want %v", got, want)
	}
}

func TestUnique_BehindABacklog_KeepsKeyPriorityAndTurn(t *testing.T) {
	u := startUniqueJobs(t)
	for n := range 30 {
		u.enqueue(n, typed.Options{Key: "large"})
	}
	u.enqueue(-1, typed.Options{Key: "small"})
	u.enqueue(-2, typed.Options{Key: "large", Priority: 1})
	started := make(chan string, 32)
	u.b.Work(u.job.Handlers(func(_ context.Context, t worker.Task, n int) error {
		started <- fmt.Sprint(t.Key, n)
		return nil
	}), worker.Options{Slots: 1})
	first := []string{<-started, <-started, <-started}
	if !slices.Contains(first, "small-1") || !slices.Contains(first, "large-2") {
		t.Errorf("the first jobs are %v", first)
	}
}

func TestUnique_AnyLimit_DropsOnlyDuplicates(t *testing.T) {
	for _, limits := range []admin.FunctionLimits{
		{OnLimit: admin.KeepFirst}, {OnLimit: admin.KeepLatest}, {KeyDebounce: time.Hour}, {KeyOrder: admin.StrictOrder},
	} {
		u := startUniqueJobs(t)
		u.check(nil, admin.New(u.c).SetFunctionLimits(t.Context(), "f", limits))
		u.check(u.job.EnqueueAll(t.Context(), u.c, []int{1, 1, 2}))
		u.check(nil, admin.New(u.c).SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{MaxRunning: 4, Replace: true}))
		u.enqueue(2)
		u.wantTasks(1, 2)
	}
}

func TestUnique_RetryByHand_HoldsNoValue(t *testing.T) {
	u := startUniqueJobs(t)
	first := u.enqueue(1)
	u.check(u.c.CancelTask(t.Context(), first))
	second := u.enqueue(1)
	u.check(u.c.RetryTask(t.Context(), first))
	if got := u.enqueue(1); got != second || first == second {
		t.Errorf("got %s after %s and %s", got, first, second)
	}
}

func TestUnique_RetryByHandUnderKeepFirst_TakesTurnsAndBlocksDuplicates(t *testing.T) {
	u := startUniqueJobs(t)
	u.keepFirst()
	first := u.enqueue(1)
	u.check(u.c.CancelTask(t.Context(), first))
	second := u.enqueue(1)
	u.check(u.c.CancelTask(t.Context(), second))
	u.check(u.c.RetryTask(t.Context(), first))
	u.check(u.c.RetryTask(t.Context(), second))
	if info, err := u.c.Get(t.Context(), second); info.State != client.Scheduled {
		t.Errorf("the second job does not wait for the first: %v, %v", info.State, err)
	}
	if got := u.enqueue(1); got != first {
		t.Errorf("the duplicate gets %s; want %s", got, first)
	}
}

func TestUnique_UntilStartUnderKeepFirst_KeepsAJobThatArrivesDuringTheRun(t *testing.T) {
	for _, value := range []string{"", "v"} {
		u, o := startUniqueJobs(t), typed.Options{Unique: value, UniqueUntilStart: true}
		u.keepFirst()
		started, proceed := make(chan struct{}, 3), make(chan struct{})
		first := u.enqueue(1, o)
		u.b.Work(u.job.Handlers(func(context.Context, worker.Task, int) error {
			started <- struct{}{}
			<-proceed
			return nil
		}), worker.Options{Slots: 2})
		<-started
		second, third := u.enqueue(1, o), u.enqueue(1, o)
		close(proceed)
		if second == first || third != second {
			t.Errorf("with the value %q, the IDs are %s, %s and %s", value, first, second, third)
		}
		u.check(nil, u.job.Wait(t.Context(), u.c, second))
	}
}

func TestUnique_OtherValuesUnderKeepFirst_KeepTicksAndChildren(t *testing.T) {
	u := startUniqueJobs(t)
	u.keepFirst()
	u.enqueue(1, typed.Options{Unique: "first"})
	rarely := typed.Schedule{Cron: []string{"0 0 29 2 *"}, Task: schedules.Task{Unique: "tick"}}
	u.check(nil, u.job.Schedule(t.Context(), u.c, 2, rarely))
	u.check(schedules.New(u.c).Trigger(t.Context(), "f", ""))
	u.b.Work(worker.Handlers{"parent": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		if _, err := u.job.Start(ctx, "child", 3, worker.ChildTask{Unique: "child", Detach: true}); err != nil {
			t.Error(err)
		}
		return nil, nil
	}}, worker.Options{})
	u.check(u.c.Run(t.Context(), typed.Options{Function: "parent"}))
	u.wantTasks(1, 2, 3)
}

func TestUnique_JobWithDependencies_IsNeverDropped(t *testing.T) {
	u := startUniqueJobs(t)
	after := typed.Options{After: client.After{IDs: []string{u.enqueue(0)}}}
	first := u.enqueue(1, after)
	u.enqueue(1, after)
	if got := u.enqueue(1); got != first {
		t.Errorf("got %s; want %s", got, first)
	}
	u.wantTasks(0, 1, 1)
}

func TestUnique_InvalidOptions_AreRefused(t *testing.T) {
	u := startUniqueJobs(t)
	for _, o := range []typed.Options{
		{Unique: strings.Repeat("é", 65)}, {Unique: "a\n"}, {Unique: "\xff"}, {UniqueUntilStart: true},
		{Unique: "v", After: client.After{IDs: []string{u.enqueue(0)}}},
		{Key: "#" + strings.Repeat("0", 32), UniqueUntilStart: true}, // only the right hash is a value
	} {
		o.Function = "f"
		_, err := u.c.Enqueue(t.Context(), o)
		if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Reason != "UNIQUE" {
			t.Errorf("%+v: got %v", o, err)
		}
	}
}

func TestUnique_ExplicitValue_AppliesToTicksAndChildren(t *testing.T) {
	u := startUniqueJobs(t)
	original := u.enqueue(1, typed.Options{Unique: "v"})
	rarely := typed.Schedule{Cron: []string{"0 0 29 2 *"}, Task: schedules.Task{Unique: "v"}}
	u.check(nil, u.job.Schedule(t.Context(), u.c, 2, rarely))
	u.check(schedules.New(u.c).Trigger(t.Context(), "f", ""))
	u.b.Work(worker.Handlers{"parent": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_, err := u.job.Start(ctx, "child", 3, worker.ChildTask{Unique: "v"})
		return fmt.Append(nil, worker.VerdictOf(err).Reason, " ", err), nil
	}}, worker.Options{})
	out, err := u.c.Run(t.Context(), typed.Options{Function: "parent"})
	if got := string(out.Result); !strings.HasPrefix(got, "KEY_IN_USE") || !strings.Contains(got, original) {
		t.Errorf("the child: %s, %v", got, err)
	}
	u.wantTasks(1)
}
