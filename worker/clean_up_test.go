package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

// effectLog has what the steps and clean-ups of a test have done.
type effectLog struct {
	mu   sync.Mutex
	done []string
}

func (l *effectLog) add(effect string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done = append(l.done, effect)
}

func (l *effectLog) step(ctx context.Context, name string, err error) error {
	return errorOf(worker.Step(ctx, name, func(context.Context) (int, error) {
		l.add(name)
		return 1, err
	}))
}

func (l *effectLog) want(s *site, effects string) {
	s.Helper()
	time.Sleep(time.Minute)
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Join(l.done, ", "); got != effects {
		s.Errorf("got the effects %q; want %q", got, effects)
	}
	l.done = nil
}

func TestOnAbort_TaskFailsAndIsRetriedFromAName_KeepsOnlyEarlierDecisions(t *testing.T) {
	atSite(t, func(s *site) {
		var log effectLog
		outage := errDown
		release := typed.Define[string, struct{}]("release")
		h := runs(func(ctx context.Context) error {
			_ = log.step(ctx, "coupon", outage) // the order goes on without one
			err := errors.Join(log.step(ctx, "price", nil), release.OnAbort(ctx, "undo", "order", worker.ChildTask{}))
			_ = log.step(ctx, "gift", outage)
			return errors.Join(err, log.step(ctx, "reserve", nil), log.step(ctx, "charge", outage))
		})
		h["release"] = worker.JSON(func(_ context.Context, t worker.Task, order string) (struct{}, error) {
			log.add("release " + order + " after " + t.Inputs[0].Failure.State)
			return struct{}{}, nil
		})
		s.work(h, worker.Options{})
		s.begin("")
		s.wantFailedStep("HANDLER_ERROR", "charge")
		log.want(s, "coupon, price, gift, reserve, charge, release order after FAILED")

		outage = nil
		wantReason(s, errorOf(s.RetryTask(s.Context(), "run")), "CLEAN_UP_BEGUN")
		_, _, err := s.RetryTaskWith(s.Context(), "run", client.RetryOptions{From: "typo"})
		wantReason(s, err, "STEP_NOT_FOUND")
		_, _, err = s.RetryTaskWith(s.Context(), "run", client.RetryOptions{From: "reserve"})
		s.ok(err)
		s.wantResult("ok")
		log.want(s, "reserve, charge")
	})
}

func TestWaitAll_ResultsExceedAMessage_ArriveInPagesOrAreOmitted(t *testing.T) {
	for _, omit := range []bool{false, true} {
		atSite(t, func(s *site) {
			text, echo := strings.Repeat("x", 30_000), typed.Define[string, string]("echo")
			want := slices.Repeat([]string{map[bool]string{false: text}[omit]}, 200)
			s.work(runs(func(ctx context.Context) error {
				texts := slices.Repeat([]string{text}, len(want))
				children, err := echo.StartAll(ctx, "part", texts, worker.ChildTask{OmitResult: omit})
				if err != nil {
					return err
				}
				if got, err := worker.WaitAll(ctx, children...); err != nil || !slices.Equal(got, want) {
					return fmt.Errorf("got %d results: %w", len(got), err)
				}
				return worker.Sleep(ctx, "nap", time.Minute)
			}), worker.Options{Slots: 4})
			s.begin("")
			s.wantResult("ok")
		})
	}
}

func TestTracing_CallerSentNoContext_TheRunIsOneTrace(t *testing.T) {
	atSite(t, func(s *site) {
		recorder := tracetest.NewSpanRecorder()
		s.work(runs(func(ctx context.Context) error {
			if err := save(ctx, "first", 1); err != nil {
				return err
			}
			if err := worker.Sleep(ctx, "nap", time.Minute); err != nil {
				return err
			}
			return errorOf(worker.Step(ctx, "second", func(ctx context.Context) (worker.Child, error) {
				return worker.Start(ctx, "child", worker.ChildTask{Function: "echo", Detach: true})
			}))
		}), worker.Options{TracerProvider: sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))})
		s.begin("")
		s.wantResult("ok")
		time.Sleep(time.Second)
		spans := recorder.Ended()
		nameOf := func(span sdk.ReadOnlySpan) string {
			if span.Name() == "step" {
				return "step " + span.Attributes()[0].Value.AsString()
			}
			return span.Name()
		}
		var got []string
		for _, span := range spans {
			parent := "nothing"
			for _, other := range spans {
				if other.SpanContext().SpanID() == span.Parent().SpanID() {
					parent = nameOf(other)
				}
			}
			got = append(got, nameOf(span)+" in "+parent)
		}
		want := []string{
			"process echo in step second", "process run in nothing", "process run in process run",
			"step first in process run", "step second in process run",
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			s.Errorf("got the spans %q; want %q", got, want)
		}
	})
}
