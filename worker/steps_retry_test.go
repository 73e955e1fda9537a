package worker_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"reparto/worker"
)

func (s *site) retry() {
	s.Helper()
	s.ok(errorOf(s.RetryTask(s.Context(), "run")))
}

// payAll pays each payee through the first bank that works, and returns the first error. The steps in down fail once.
func payAll(ctx context.Context, s *shop, down string, sentinel error) (first error) {
	for _, payee := range []string{"ann", "bob", "cy"} {
		var err error
		for _, name := range []string{payee + "/1", payee + "/2"} {
			var errs []error
			if strings.Contains(down, name) {
				errs = []error{sentinel}
			}
			if err = s.step(ctx, name, errs...); err == nil {
				break
			}
		}
		first = cmp.Or(first, err)
	}
	return first
}

func TestRetry_StepsFailWithOneSentinel_RepeatsOnlyWhatIsNotHandled(t *testing.T) {
	for _, sentinel := range []error{errDeclined, io.EOF} {
		handler := func(ctx context.Context, s *shop) error { return payAll(ctx, s, "ann/1 cy/1 cy/2", sentinel) }
		atShop(t, handler, func(at *site, s *shop) {
			at.wantFailure("HANDLER_ERROR", sentinel.Error())
			at.retry()
			at.wantResult("ok")
			s.want(at, "ann/1 ann/2 bob/1 cy/1 cy/2 cy/2")
		})
	}
}

func TestRetry_PolicyNamesTheError_RepeatsNoHandledStep(t *testing.T) {
	for _, policy := range []worker.RetryPolicy{{On: []error{errDown}}, {If: isDown}, {}} {
		atShop(t, func(ctx context.Context, s *shop) error {
			if s.step(ctx, "charge", errDeclined) == nil {
				return nil
			}
			return policy.Apply(worker.Task{}, cmp.Or(s.step(ctx, "invoice"), errDown))
		}, func(at *site, s *shop) {
			at.wantFailure("HANDLER_ERROR", "down")
			s.want(at, "charge invoice")
			s.wantWarnings(at, "StepOptions.RepeatFailure", 3) // in each attempt
		})
	}
}

func TestRetry_FailuresAreCollectedInsideAStep_OneRetryRepeatsAll(t *testing.T) {
	atShop(t, repeating(func(ctx context.Context, s *shop) error {
		return errorOf(worker.Step(ctx, "batch", func(ctx context.Context) (_ int, first error) {
			for _, name := range strings.Fields("a b c d") {
				first = cmp.Or(first, s.step(ctx, name, errors.New(name+" is down")))
			}
			return 1, first
		}))
	}), func(at *site, s *shop) {
		at.wantFailure("HANDLER_ERROR", "a is down")
		at.retry()
		at.wantResult("ok")
		s.want(at, "a b c d a b c d")
	})
}

func TestStepWith_FallbackInsideATry_IsKeptInLaterTriesAndRetries(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		return errorOf(worker.StepWith(ctx, "order", worker.StepOptions{Attempts: 3}, func(ctx context.Context) (int, error) {
			if err := s.step(ctx, "check", errDown); err != nil {
				return 0, err
			}
			if s.step(ctx, "card", errDeclined) != nil {
				_ = s.step(ctx, "invoice")
			}
			return 1, s.step(ctx, "mail", errDown, errDown)
		}))
	}, func(at *site, s *shop) {
		at.wantFailure("HANDLER_ERROR", "down")
		at.retry()
		at.wantResult("ok")
		s.want(at, "check check card invoice mail mail mail")
	})
}

type selfWrappingError struct{}

func (e selfWrappingError) Error() string { return "again" }
func (e selfWrappingError) Unwrap() error { return e }

type panickingError struct{}

func (e panickingError) Error() string { panic(e) }
func (e panickingError) Is(error) bool { panic(e) }
func (e panickingError) As(any) bool   { panic(e) }
func (e panickingError) Unwrap() error { panic(e) }

func TestHandler_ErrorCannotBeRead_GetsItsAnswer(t *testing.T) {
	for _, odd := range []error{selfWrappingError{}, panickingError{}} {
		for name, handler := range map[string]func(context.Context, *shop) error{
			"returned":  func(context.Context, *shop) error { return odd },
			"in a step": func(ctx context.Context, s *shop) error { return s.step(ctx, "a", odd) },
			"policy": func(context.Context, *shop) error {
				return worker.RetryPolicy{On: []error{io.EOF}}.Apply(worker.Task{}, odd)
			},
			"panic after steps": func(ctx context.Context, s *shop) error {
				_, _ = s.step(ctx, "a", errDeclined), s.step(ctx, "b")
				panic(odd)
			},
		} {
			atShop(t, handler, func(at *site, _ *shop) {
				if _, err := at.Wait(at.Context(), "run"); err == nil || !strings.Contains(err.Error(), "worker_test.") &&
					!strings.Contains(err.Error(), "again") {
					at.Errorf("%T, %s: got %v", odd, name, err)
				}
			})
		}
	}
}
