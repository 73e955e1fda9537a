package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/core/balance"
	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) {
	testkit.CollectRarely()
	goleak.VerifyTestMain(m)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func makeTask(d *schedule.Definition, r schedule.Run) (task.Task, error) {
	t := task.Task{
		ID: d.TaskID(r), OwnID: true, Function: d.Function, MaxAttempts: 1, Deadline: time.Now().Add(24 * time.Hour), Durable: &task.Durable{Retention: time.Hour},
	}
	t.Fingerprint = t.Content()
	return t, nil
}

// complete fills in a definition. By default, it is s and runs f each minute.
func complete(d schedule.Definition) schedule.Definition {
	if d.Cron == nil {
		d.Every = cmp.Or(d.Every, time.Minute)
	}
	d.ID, d.Function, d.Window = cmp.Or(d.ID, "s"), cmp.Or(d.Function, "f"), cmp.Or(d.Window, schedule.DefaultWindow)
	d.Overlap, d.CatchUp = cmp.Or(d.Overlap, schedule.Skip), cmp.Or(d.CatchUp, schedule.CatchUpLast)
	return d
}

// node is a running balancer within synctest, whose clock starts at 2000-01-01T00:00:00Z. Its
// worker runs f with success, and fails bad.
type node struct {
	*Scheduler
	t     *testing.T
	d     *dispatch.Dispatcher
	ahead atomic.Int64 // of the wall clock
	stop  func()

	ranMu sync.Mutex
	ran   []string
}

func start(t *testing.T, do dispatch.Options, o Options) *node {
	if do.Store == nil {
		do.Store = memory.New()
	}
	do.Heartbeat, do.StoreCheck = 24*time.Hour, time.Hour
	n := &node{t: t, d: must(dispatch.Open(do))}
	o.Now = func() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) }
	n.Scheduler = New(n.d, makeTask, o)
	session := must(n.d.Attach(dispatch.Registration{WorkerID: "w", Functions: []string{"f", "bad"}, Slots: 8}))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	running.Go(func() { n.work(session) })
	n.stop = sync.OnceFunc(func() {
		cancel()
		n.d.Close()
		running.Wait()
	})
	t.Cleanup(n.stop)
	return n
}

func (n *node) work(session dispatch.Session) {
	for f := new(dispatch.Frame); session.Next(f) == nil; {
		for _, a := range f.Assign {
			n.ranMu.Lock()
			n.ran = append(n.ran, a.TaskID)
			n.ranMu.Unlock()
			r := dispatch.Result{TaskID: a.TaskID, Token: a.Token, Attempt: a.Attempt}
			if a.Function == "bad" {
				r.Failure = &task.Failure{Reason: "BAD"}
			}
			session.Results([]dispatch.Result{r})
		}
	}
}

func (n *node) put(d schedule.Definition) { must(n.Put(n.t.Context(), complete(d), PutOptions{})) }
func (n *node) get() *schedule.Schedule   { return must(n.Get(n.t.Context(), "s")) }

// pass lets time pass, and returns the tasks that have run since the last call.
func (n *node) pass(d time.Duration) (ran []string) {
	time.Sleep(d)
	synctest.Wait()
	n.ranMu.Lock()
	defer n.ranMu.Unlock()
	ran, n.ran = n.ran, nil
	return ran
}

func TestRun_ClockJumps_FollowTheCatchUpPolicy(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		name   string
		jump   time.Duration // the monotonic clock stands still, also while a machine sleeps
		policy schedule.CatchUp
		window time.Duration
		runs   int
	}{
		{"asleep for a day, last", day, schedule.CatchUpLast, day, 1},
		{"asleep for a day, none", day, schedule.CatchUpNone, day, 0},
		{"asleep for a day, all", day, schedule.CatchUpAll, day, 24},
		{"forward a week, last", 7 * day, schedule.CatchUpLast, day, 1},
		{"forward a week, none", 7 * day, schedule.CatchUpNone, day, 0},
		{"forward a week, all", 7 * day, schedule.CatchUpAll, day, 24},
		{"forward a week, all in a month", 7 * day, schedule.CatchUpAll, 30 * day, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := start(t, dispatch.Options{}, Options{})
			n.put(schedule.Definition{Timing: schedule.Timing{Every: time.Hour}, CatchUp: c.policy, Window: c.window})
			n.pass(time.Minute)
			n.ahead.Add(int64(c.jump))
			ran, late := n.pass(clockCheck), n.Stats()["s"].Runs[schedule.SkippedLate]
			newest := "s@" + n.Now().UTC().Truncate(time.Hour).Format(time.RFC3339)
			if len(ran) != c.runs || int(late)+c.runs != int(c.jump.Hours()) || !slices.IsSorted(ran) || c.runs > 0 && ran[c.runs-1] != newest {
				t.Errorf("%s: ran %v, skipped %d", c.name, ran, late)
			}
		})
	}
}

func TestRun_ClockSetBackAnHour_RepeatsNoTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{})
		n.put(schedule.Definition{})
		before := n.pass(5 * time.Minute)
		n.ahead.Add(int64(-time.Hour))
		during, after := n.pass(time.Hour), n.pass(time.Minute)
		if len(before) != 5 || len(during) > 0 || fmt.Sprint(after) != "[s@2000-01-01T00:06:00Z]" || len(n.get().History) != 6 {
			t.Error(before, during, after, n.get().History)
		}
	})
}

func TestRun_Outcomes_ReachThePolicies(t *testing.T) {
	for want, d := range map[string]schedule.Definition{
		"[FAILED FAILED]":            {Function: "bad", PauseAfterFailures: 2},
		"[CANCELLED CANCELLED NONE]": {Function: "idle", Overlap: schedule.CancelRunning},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := start(t, dispatch.Options{}, Options{})
			n.put(d)
			n.pass(3 * time.Minute)
			var got []task.State
			for _, r := range n.get().History {
				got = append(got, r.State)
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%v, want %s", got, want)
			}
		})
	}
}

func TestRun_QueueIsFull_KeepsTheTickAndReportsWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{Balance: balance.Options{MaxDurableTasks: 1}}, Options{})
		n.put(schedule.Definition{Function: "idle", Overlap: schedule.Allow})
		if n.pass(150 * time.Second); n.Problem("s") == "" || len(n.get().History) != 1 {
			t.Fatal(n.Problem("s"), n.get().History)
		}
		must(n.d.CancelTask(t.Context(), n.get().Active[0]))
		if n.pass(retryPause); n.Problem("s") != "" || n.get().Active[0] != "s@2000-01-01T00:02:00Z" || n.Stats()["s"].Lateness < 30*time.Second {
			t.Error(n.Stats(), n.get().Active)
		}
	})
}

func TestChange_BackfillOverExistingTasks_RunsOnlyTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{})
		n.put(schedule.Definition{})
		from := n.Now().Add(-time.Minute)
		n.pass(2 * time.Minute)
		must(n.Change(t.Context(), "s", func(s *schedule.Schedule) error {
			_, err := s.Backfill(n.Now(), schedule.Period{From: from}, 0)
			return err
		}))
		if ran := n.pass(0); fmt.Sprint(ran) != "[s@1999-12-31T23:59:00Z s@2000-01-01T00:00:00Z]" || n.Stats()["s"].Runs[schedule.SkippedExists] != 2 {
			t.Error(ran, n.Stats())
		}
	})
}

func TestPut_AtTheLimits_RefusesMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = readPage + 1
		n := start(t, dispatch.Options{}, Options{MaxSchedules: most, MaxBytes: 3})
		if _, err := n.Put(t.Context(), complete(schedule.Definition{Template: []byte("four")}), PutOptions{}); err == nil {
			t.Error("a template is too large, and accepted")
		}
		for i := range most + 5 {
			go func() {
				if _, err := n.Put(t.Context(), complete(schedule.Definition{ID: fmt.Sprint(i), Template: []byte("one")}), PutOptions{IfVersion: IfNew}); err != nil && err != ErrTooMany {
					t.Error(err)
				}
			}()
		}
		ran, listed := n.pass(time.Minute), 0
		for s, err := range n.All(t.Context(), "") {
			listed += must(1, n.Delete(t.Context(), must(s, err).ID))
		}
		if len(ran) != most || listed != most || len(n.pass(time.Minute))+len(n.Stats()) > 0 {
			t.Error(len(ran), listed, n.Stats())
		}
	})
}

func TestSetFile_Changes_AffectOnlyTheirEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{})
		n.put(schedule.Definition{ID: "api"})
		once := complete(schedule.Definition{ID: "once", Limited: true, RunsLeft: 1})
		for i, want := range []string{"api file0 once", "api file1"} {
			must(0, n.SetFile([]schedule.Definition{once, complete(schedule.Definition{ID: fmt.Sprint("file", i)})}))
			got := strings.Join(slices.Sorted(slices.Values(n.pass(time.Minute))), " ")
			if strings.ReplaceAll(got, "@"+n.Now().UTC().Format(time.RFC3339), "") != want {
				t.Errorf("%s, want %s", got, want)
			}
		}
	})
}

func TestPut_SameLimitAgain_AddsRunsOnlyWithAVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{})
		d := complete(schedule.Definition{Limited: true, RunsLeft: 3})
		for i, c := range []struct {
			o    PutOptions
			want int
		}{{PutOptions{}, 2}, {PutOptions{}, 1}, {PutOptions{Resume: true}, 0}, {PutOptions{IfVersion: 3}, 2}} {
			must(n.Put(t.Context(), d, c.o))
			if ran := n.pass(2 * time.Minute); len(ran) != c.want {
				t.Errorf("after put %d, %v ran; want %d runs", i, ran, c.want)
			}
		}
	})
}

func TestSetFile_ChangedEntryWithTheSameLimit_KeepsItsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{})
		for i, c := range []struct{ limit, want int }{{3, 2}, {3, 1}, {3, 0}, {4, 2}} {
			d := complete(schedule.Definition{Limited: true, RunsLeft: int64(c.limit), Note: fmt.Sprint(i)})
			must(0, n.SetFile([]schedule.Definition{d}))
			if ran := n.pass(2 * time.Minute); len(ran) != c.want {
				t.Errorf("with file %d, %v ran; want %d runs", i, ran, c.want)
			}
		}
	})
}

func TestRun_ScheduleOfANewerBalancer_IsLeftAloneUntilDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		must(store.Write(t.Context(), []task.Change{{Swap: &task.Swap{Kind: task.Schedule, Name: "new", To: []byte(`{"format":99}`)}}}))
		n := start(t, dispatch.Options{Store: store}, Options{})
		n.put(schedule.Definition{})
		ran := n.pass(time.Minute)
		if _, err := n.Get(t.Context(), "new"); !errors.Is(err, ErrUnreadable) || len(ran) != 1 || !strings.Contains(n.Problem("new"), "99") {
			t.Error(err, ran, n.Stats())
		}
		must(0, n.Delete(t.Context(), "new"))
	})
}

func TestPut_UnreadableSchedule_IsReplacedOnlyWithResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), complete(schedule.Definition{})
		must(store.Write(t.Context(), []task.Change{{Swap: &task.Swap{Kind: task.Schedule, Name: "s", To: []byte(`{"format":99}`)}}}))
		n := start(t, dispatch.Options{Store: store}, Options{})
		must(0, n.SetFile([]schedule.Definition{d, complete(schedule.Definition{ID: "other"})}))
		if ran := n.pass(time.Minute); fmt.Sprint(ran) != "[other@2000-01-01T00:01:00Z]" {
			t.Fatal(ran)
		}
		for _, o := range []PutOptions{{}, {IfVersion: IfNew, Resume: true}} {
			if _, err := n.Put(t.Context(), d, o); !errors.Is(err, ErrUnreadable) {
				t.Error(err)
			}
		}
		must(n.Put(t.Context(), d, PutOptions{Resume: true}))
	})
}

func TestSetFile_EntryForAPausedSchedule_KeepsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{Store: memory.New()}, Options{})
		n.put(complete(schedule.Definition{Paused: true, Note: "incident"}))
		must(0, n.SetFile([]schedule.Definition{complete(schedule.Definition{})}))
		ran := n.pass(time.Minute)
		if s := must(n.Get(t.Context(), "s")); len(ran) > 0 || !s.Paused || s.Note != "incident" || s.FileHash != "" {
			t.Errorf("got %+v, which ran %v", s, ran)
		}
	})
}

func TestSetFile_SameLimitForAPausedSchedule_KeepsItsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{})
		d := schedule.Definition{Limited: true, RunsLeft: 3}
		n.put(d)
		ran := n.pass(2 * time.Minute)
		n.put(schedule.Definition{Limited: true, RunsLeft: 3, Paused: true})
		must(0, n.SetFile([]schedule.Definition{complete(d)}))
		n.pass(time.Minute)
		if s := n.get(); len(ran) != 2 || !s.Paused || s.RunsLeft != 1 {
			t.Errorf("got %+v, which ran %v; want it paused with one run left", s, ran)
		}
	})
}
