package worker_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
	"reparto/worker/typed"
)

func submit(ctx context.Context, function string) error {
	return errorOf(client.FromContext(ctx).Submit(ctx, client.Task{Function: function, Timeout: time.Hour}))
}

// ownCallsSite is a site with a worker that has two slots, for "run", "echo" and "slow".
type ownCallsSite struct {
	*site
	log testkit.Output
}

// slow takes a minute.
func slow(ctx context.Context, _ worker.Task) ([]byte, error) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Minute):
	}
	return nil, nil
}

// withRuns calls test once that many jobs have begun to run handler.
func withRuns(t *testing.T, jobs int, handler func(context.Context) error, test func(*ownCallsSite)) {
	atSite(t, func(at *site) {
		s := &ownCallsSite{site: at}
		s.work(worker.Handlers{"elsewhere": slow}, worker.Options{Slots: 2})
		for range jobs {
			s.ok(errorOf(s.Enqueue(s.Context(), client.DurableTask{Function: "run"})))
		}
		h := runs(handler)
		h["slow"] = slow
		s.work(h, worker.Options{Slots: 2, Log: s.log.Logger(slog.LevelWarn)})
		synctest.Wait()
		test(s)
	})
}

func (s *ownCallsSite) wantWarningsAfter(d time.Duration, want int) {
	s.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := strings.Count(s.log.String(), "all slots wait"); got != want {
		s.Fatalf("got %d warnings, want %d:\n%s", got, want, &s.log)
	}
}

func TestOwnCalls_AllSlotsWait_WarnsOnceAfterTenSeconds(t *testing.T) {
	for name, call := range map[string]func(context.Context) error{
		"Submit": func(ctx context.Context) error { return submit(ctx, "echo") },
		"Run": func(ctx context.Context) error {
			return errorOf(client.FromContext(ctx).Run(ctx, client.DurableTask{Function: "echo"}))
		},
		"Stream": func(ctx context.Context) error {
			return errorOf(client.FromContext(ctx).Stream(ctx, client.Task{Function: "echo"}).Result())
		},
		"SubmitFunc": func(ctx context.Context) error {
			ended := make(chan error, 1)
			client.FromContext(ctx).SubmitFunc(ctx, client.Task{Function: "echo"}, func(_ client.Outcome, err error) {
				ended <- err
			})
			return <-ended
		},
		"Wait of a definition": func(ctx context.Context) error {
			echo, c := typed.DefineJob[int]("echo"), client.FromContext(ctx)
			id, err := echo.Enqueue(ctx, c, 1)
			if err != nil {
				return err
			}
			return echo.Wait(ctx, c, id)
		},
		"Wait of a definition with a result": func(ctx context.Context) error {
			echo, c := typed.DefineJobWithResult[int, int]("echo"), client.FromContext(ctx)
			id, err := echo.Enqueue(ctx, c, 1)
			if err != nil {
				return err
			}
			return errorOf(echo.Wait(ctx, c, id))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRuns(t, 2, call, func(s *ownCallsSite) {
				s.wantWarningsAfter(9*time.Second, 0)
				s.wantWarningsAfter(2*time.Second, 1)
				s.wantWarningsAfter(2*time.Minute, 1)
				if log := s.log.String(); !strings.Contains(log, "slots=2 for=10s function=run calls=echo") {
					s.Errorf("the warning lacks the slots or the functions:\n%s", log)
				}
			})
		})
	}
}

func TestOwnCalls_HealthyWorker_DoesNotWarn(t *testing.T) {
	for name, c := range map[string]struct {
		jobs    int
		handler func(context.Context) error
	}{
		"a slot is left for the call":  {1, func(ctx context.Context) error { return submit(ctx, "slow") }},
		"the calls are another's work": {2, func(ctx context.Context) error { return submit(ctx, "elsewhere") }},
		"children free their slots": {2, func(ctx context.Context) error {
			return errorOf(worker.Call(ctx, "child", worker.ChildTask{Function: "slow"}))
		}},
		"the calls outlive their jobs": {4, func(ctx context.Context) error {
			client.FromContext(ctx).SubmitFunc(context.WithoutCancel(ctx), client.Task{Function: "slow"}, nil)
			return nil
		}},
		"the calls have ended": {2, func(ctx context.Context) error {
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_ = submit(short, "echo")
			return errorOf(slow(ctx, worker.Task{}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withRuns(t, c.jobs, c.handler, func(s *ownCallsSite) { s.wantWarningsAfter(5*time.Minute, 0) })
		})
	}
}
