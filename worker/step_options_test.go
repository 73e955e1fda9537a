package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
)

// tryLog has the whole seconds at which the tries of a step have begun.
type tryLog struct {
	mu      sync.Mutex
	first   time.Time
	seconds []int
}

// add notes a try, and returns its number.
func (l *tryLog) add() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first.IsZero() {
		l.first = time.Now()
	}
	l.seconds = append(l.seconds, int(time.Since(l.first).Seconds()))
	return len(l.seconds)
}

func (l *tryLog) want(s *site, seconds ...int) {
	s.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.seconds, seconds) {
		s.Errorf("the tries began at %v; want %v", l.seconds, seconds)
	}
	l.first, l.seconds = time.Time{}, nil
}

// charge is a step whose tries all end with err.
func (l *tryLog) charge(ctx context.Context, o worker.StepOptions, err error) error {
	return errorOf(worker.StepWith(ctx, "charge", o, func(context.Context) (int, error) { return l.add(), err }))
}

func (s *site) info() client.TaskInfo {
	s.Helper()
	info, err := s.Get(s.Context(), "run", client.WithSteps())
	s.ok(err)
	return info
}

func (s *site) wantFailedStep(reason, step string) {
	s.Helper()
	_, err := s.Wait(s.Context(), "run")
	if e, ok := errors.AsType[*client.TaskError](err); !ok || e.Reason != reason || e.Step != step {
		s.Fatalf("got %#v; want %s at %q", err, reason, step)
	}
}

func TestStepWith_AllTriesFail_RetryGetsThemAgainWithPauses(t *testing.T) {
	atSite(t, func(s *site) {
		var log tryLog
		h := runs(func(ctx context.Context) error {
			err := log.charge(ctx, worker.StepOptions{Attempts: 5, MaxBackoff: 5 * time.Second}, errDown)
			return fmt.Errorf("pay: %w", err)
		})
		first := s.work(h, worker.Options{})
		s.begin("")
		time.Sleep(4 * time.Second)
		first.stop()
		s.work(h, worker.Options{})
		for range 2 {
			s.wantFailedStep("HANDLER_ERROR", "charge")
			log.want(s, 0, 1, 3, 7, 12)
			s.ok(errorOf(s.RetryTask(s.Context(), "run")))
		}
	})
}

func TestStepWith_WorkerIsKilledInAShortPause_CountsItsTries(t *testing.T) {
	atSite(t, func(s *site) {
		var log tryLog
		h := runs(func(ctx context.Context) error {
			return log.charge(ctx, worker.StepOptions{Attempts: 4, MaxBackoff: time.Second}, errDown)
		})
		first := s.work(h, worker.Options{})
		s.begin("")
		time.Sleep(1500 * time.Millisecond)
		first.Kill()
		first.stop()
		s.work(h, worker.Options{})
		s.wantFailedStep("HANDLER_ERROR", "charge")
		if last := log.add() - 1; last != 4 {
			s.Errorf("got %d tries; want 4", last)
		}
	})
}

func TestStepWith_JournalIsFull_StillRunsOutOfTries(t *testing.T) {
	atSite(t, func(s *site) {
		var log tryLog
		large := errors.New(strings.Repeat("<", 1000)) // JSON has six bytes for each
		s.work(runs(func(ctx context.Context) error {
			for i := range 150 {
				_, _ = worker.Step(ctx, fmt.Sprint(i), func(context.Context) (int, error) { return 0, large })
			}
			return log.charge(ctx, worker.StepOptions{Attempts: 3, Backoff: 2 * time.Second}, errDown)
		}), worker.Options{})
		s.begin("")
		s.wantFailure("HANDLER_ERROR", errDown.Error())
		log.want(s, 0, 2, 2, 6, 6, 6) // each pass begins with the first
	})
}

func TestStepWith_EachKindOfError_IsTriedAgainOrNot(t *testing.T) {
	other := errors.New("other")
	only := worker.StepOptions{RetryOn: []error{errDown}}
	for name, c := range map[string]struct {
		options worker.StepOptions
		err     error
		seconds []int
	}{
		"plain":         {err: other, seconds: []int{0, 1}},
		"named":         {only, fmt.Errorf("wrapped: %w", errDown), []int{0, 1}},
		"not named":     {only, other, []int{0}},
		"predicate":     {worker.StepOptions{RetryIf: isDown}, &statusError{code: 503}, []int{0, 1}},
		"Fail":          {only, worker.Fail("DECLINED", errDown), []int{0}},
		"Fatal":         {err: worker.Fatal(other), seconds: []int{0}},
		"Retry's pause": {only, worker.Retry(other, 30*time.Second), []int{0, 30}},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				var log tryLog
				c.options.Attempts = 2
				s.work(runs(func(ctx context.Context) error { return worker.Fatal(log.charge(ctx, c.options, c.err)) }),
					worker.Options{})
				s.begin("")
				s.wantFailure(map[bool]string{false: "HANDLER_ERROR", true: "DECLINED"}[name == "Fail"], c.err.Error())
				log.want(s, c.seconds...)
			})
		})
	}
}

func TestStepWith_LastErrorIsCaught_NoPassTriesAgain(t *testing.T) {
	atSite(t, func(s *site) {
		var log tryLog
		// The copy of an error does not satisfy this predicate.
		options := worker.StepOptions{Attempts: 3, Backoff: 2 * time.Second, RetryIf: func(err error) bool {
			return err == errDown //nolint:errorlint // that is the case under test
		}}
		s.work(runs(func(ctx context.Context) error {
			if err := log.charge(ctx, options, errDown); !errors.Is(err, errDown) {
				return err
			}
			return errors.Join(save(ctx, "release", 1), worker.Sleep(ctx, "nap", time.Minute))
		}), worker.Options{})
		s.begin("")
		s.wantResult("ok")
		log.want(s, 0, 2, 6)
	})
}

func TestStepWith_InnerStepIsSaved_NextTryReplaysIt(t *testing.T) {
	atSite(t, func(s *site) {
		var inner, outer tryLog
		s.work(runs(func(ctx context.Context) error {
			options := worker.StepOptions{Attempts: 3}
			return errorOf(worker.StepWith(ctx, "outer", options, func(ctx context.Context) (int, error) {
				if err := inner.charge(ctx, worker.StepOptions{}, nil); err != nil || outer.add() == 3 {
					return 1, err
				}
				return 0, errDown
			}))
		}), worker.Options{})
		s.begin("")
		s.wantResult("ok")
		inner.want(s, 0)
		outer.want(s, 0, 1, 3)
	})
}

func TestStepWith_ShortPauseBesideAWait_IsNotPutOff(t *testing.T) {
	atSite(t, func(s *site) {
		var log tryLog
		s.work(runs(func(ctx context.Context) error {
			var g errgroup.Group
			g.Go(func() error { return log.charge(ctx, worker.StepOptions{Attempts: 2}, errDown) })
			g.Go(func() error { return worker.Sleep(ctx, "nap", 30*time.Second) })
			return g.Wait()
		}), worker.Options{})
		s.begin("")
		s.wantFailedStep("HANDLER_ERROR", "charge")
		log.want(s, 0, 1)
	})
}

func TestStepWith_Timeout_EndsEachTryAndIsShown(t *testing.T) {
	atSite(t, func(s *site) {
		var log tryLog
		s.work(runs(func(ctx context.Context) error {
			options := worker.StepOptions{Attempts: 2, Timeout: 10 * time.Second, RetryOn: []error{errDown}}
			_, err := worker.StepWith(ctx, "reply", options, func(ctx context.Context) (int, error) {
				s.ok(worker.Emit(ctx, fmt.Append(nil, "try ", log.add())))
				<-ctx.Done()
				return 0, ctx.Err()
			})
			if !errors.Is(err, worker.ErrStepTimeout) || !errors.Is(err, context.DeadlineExceeded) {
				s.Errorf("got %v", err)
			}
			return err
		}), worker.Options{})
		s.begin("")
		if got := s.info().RunningStep; got != (client.StepTry{}) {
			s.Errorf("at once, the running step is %+v", got)
		}
		for _, want := range []client.StepTry{
			{Name: "reply", Number: 1}, {Name: "reply", Number: 2, LastError: "STEP_TIMEOUT"},
		} {
			time.Sleep(7 * time.Second)
			synctest.Wait()
			got := s.info().RunningStep
			if got.Name != want.Name || got.Number != want.Number || !strings.Contains(got.LastError, want.LastError) {
				s.Errorf("the running step is %+v; want %+v", got, want)
			}
		}
		s.wantFailedStep("STEP_TIMEOUT", "reply")
		log.want(s, 0, 11)
		var text string
		for item, err := range s.Client.Output(s.Context(), "run", client.OutputOptions{}) {
			s.ok(err)
			if item.Restarted || item.RestartedStep == "reply" {
				text = ""
			}
			text += item.Step + string(item.Data)
		}
		if text != "replytry 2" {
			s.Errorf("a reader ends up with %q", text)
		}
	})
}

func TestStepWith_InvalidOptions_AreRefused(t *testing.T) {
	for message, options := range map[string]worker.StepOptions{
		"Attempts is -1": {Attempts: -1}, "Attempts is 101": {Attempts: 101}, "negative": {Timeout: -1},
		"below Backoff": {Backoff: time.Minute, MaxBackoff: time.Second}, "nil error": {RetryOn: []error{nil}},
	} {
		atSite(t, func(s *site) {
			var log tryLog
			s.work(runs(func(ctx context.Context) error { return log.charge(ctx, options, nil) }), worker.Options{})
			s.begin("")
			s.wantFailure("INVALID_STEP", message)
			log.want(s)
		})
	}
}
