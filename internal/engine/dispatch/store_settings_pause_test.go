package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

// pausedBacklog has tasks with a time to live of an hour, most of them cold. Only the last ten have set it themselves.
type pausedBacklog struct {
	t     *testing.T
	store *backlogStore
	d     *Dispatcher
}

const pausedTasks = 300

func withPausedBacklog(t *testing.T, test func(*testing.T, *pausedBacklog)) {
	synctest.Test(t, func(t *testing.T) {
		b := &pausedBacklog{t: t, store: newBacklogStore(memory.New())}
		b.d = b.store.open(t)
		enqueueBacklog(t, b.d, pausedTasks+10, func(i int, tk *task.Task) {
			tk.Durable = new(*tk.Durable)
			tk.Durable.DefaultTTL = i < pausedTasks
		})
		b.pause(true)
		test(t, b)
	})
}

func (b *pausedBacklog) pause(paused bool) {
	b.t.Helper()
	if _, err := b.d.PauseFunction(b.t.Context(), "f", paused); err != nil {
		b.t.Fatal(err)
	}
}

func (b *pausedBacklog) restart() {
	b.t.Helper()
	b.d.Close()
	b.d = b.store.open(b.t)
}

func (b *pausedBacklog) wantAfter(wait time.Duration, queued int) {
	b.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	checkInvariants(b.t, b.d)
	if got := b.d.Info().Queued; got != queued || warmTasks(b.d) > testWarm {
		b.t.Fatalf("%d tasks are queued, want %d; %d are in memory", got, queued, warmTasks(b.d))
	}
}

func TestPause_LongerThanTheTimeToLive_OnlyExplicitOnesExpire(t *testing.T) {
	withPausedBacklog(t, func(t *testing.T, b *pausedBacklog) {
		b.wantAfter(150*time.Minute, pausedTasks)
		b.restart()
		b.wantAfter(5*time.Hour, pausedTasks)
		b.pause(false)
		drainBacklog(t, b.d, pausedTasks)
	})
}

func TestPause_EndsJustBeforeTheDeadline_TimeToLiveBeginsAgain(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		withPausedBacklog(t, func(_ *testing.T, b *pausedBacklog) {
			time.Sleep(59 * time.Minute)
			b.pause(false)
			if restarts {
				b.restart()
			}
			b.wantAfter(59*time.Minute, pausedTasks)
			b.wantAfter(2*time.Minute, 0)
		})
	}
}

func TestPause_BeginsAndEndsAtAnotherBalancer_TimeToLiveBeginsAgain(t *testing.T) {
	withPausedBacklog(t, func(t *testing.T, b *pausedBacklog) {
		b.pause(false)
		time.Sleep(59 * time.Minute)
		shared := newStore()
		other := open(t, Options{Store: shared})
		for _, paused := range []bool{true, false} {
			if _, err := other.PauseFunction(t.Context(), "f", paused); err != nil {
				t.Fatal(err)
			}
		}
		settings, err := shared.Settings(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		b.d.applySettings(settings, b.d.committer.settingChanges)
		b.wantAfter(59*time.Minute, pausedTasks)
		b.wantAfter(2*time.Minute, 0)
	})
}

func TestPause_TaskStartsAfterwards_WorkerGetsTheNewDeadline(t *testing.T) {
	withPausedBacklog(t, func(t *testing.T, b *pausedBacklog) {
		time.Sleep(59 * time.Minute)
		b.pause(false)
		ses := attach(t, b.d, "w", 1, "f")
		first := next(t, ses).Assign[0]
		if left := time.Until(first.Deadline); left != time.Hour {
			t.Errorf("the handler has %v", left)
		}
	})
}

func TestResume_FunctionWasNotPaused_MovesNoDeadline(t *testing.T) {
	withPausedBacklog(t, func(_ *testing.T, b *pausedBacklog) {
		b.pause(false)
		time.Sleep(59 * time.Minute)
		b.pause(false)
		b.restart()
		b.wantAfter(2*time.Minute, 0)
	})
}

func TestPause_OfADependency_OnlyAnExplicitTimeToLiveOfItsDependentEnds(t *testing.T) {
	for isDefault, want := range map[bool]task.State{true: task.Queued, false: task.Expired} {
		synctest.Test(t, func(t *testing.T) {
			d := open(t, Options{Store: newStore(), Heartbeat: time.Hour})
			if _, err := d.PauseFunction(t.Context(), "f", true); err != nil {
				t.Fatal(err)
			}
			first, second := durableTask("first", "x"), durableTask("second", "x")
			first.Durable.DefaultTTL, second.Durable.DefaultTTL, second.Function = true, isDefault, "g"
			second.Durable.Retention = 24 * time.Hour
			second.SetAfter(task.After{IDs: []string{"first"}, Count: 1, Open: 1})
			mustEnqueue(t, d, first)
			mustEnqueue(t, d, second)
			wantAfter := func(wait time.Duration, want task.State) {
				t.Helper()
				time.Sleep(wait)
				synctest.Wait()
				checkInvariants(t, d)
				if r, err := d.Task(t.Context(), "second"); err != nil || r.State != want {
					t.Fatalf("default %t: %+v, %v; want %v", isDefault, r, err, want)
				}
			}
			time.Sleep(179 * time.Minute)
			if _, err := d.PauseFunction(t.Context(), "f", false); err != nil {
				t.Fatal(err)
			}
			ses := attach(t, d, "w", 1, "f")
			a := assigned(t, ses)
			ses.Results([]Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token}})
			wantAfter(59*time.Minute, want)
			wantAfter(2*time.Minute, task.Expired)
		})
	}
}
