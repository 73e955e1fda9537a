package worker

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/test/testkit"
)

func TestRun_RegistrationRefused_EndsOnlyIfItCannotPass(t *testing.T) {
	const never = 10 * time.Minute
	notFound, badToken := status.Error(codes.Unimplemented, "404"), refused(codes.Unauthenticated, "BAD_TOKEN")
	for name, c := range map[string]struct {
		refusal      error
		first, later time.Duration // when Run ends, before and after a registration
	}{
		"404":           {notFound, 0, never},
		"401":           {status.Error(codes.Unauthenticated, "401"), never, never},
		"403":           {status.Error(codes.PermissionDenied, "403"), never, never},
		"bare status":   {status.Error(codes.InvalidArgument, ""), never, never},
		"bad token":     {badToken, 0, credentialsGrace},
		"expired token": {refused(codes.Unauthenticated, "TOKEN_EXPIRED"), 0, never},
		"no right":      {refused(codes.PermissionDenied, "MAY_NOT_WORK"), 0, 0},
	} {
		for when, want := range map[string]time.Duration{"first": c.first, "later": c.later, "reconnecting": c.later} {
			t.Run(name+"/"+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newBalancer(t)
					ctx, stop := context.WithTimeout(t.Context(), never)
					defer stop()
					var refusing error
					conn := refusingConn{b.conn, &refusing}
					o := Options{Reconnecting: when == "reconnecting"}
					if when == "later" {
						o.OnRegistered = func(Registration) { refusing = c.refusal }
						go func() { b.accept(t).end <- nil }()
					} else {
						refusing = c.refusal
					}
					began := time.Now()
					err := Run(ctx, conn, Handlers{"echo": echo}, o)
					if took := time.Since(began); took < want || took > want+maxWait+time.Second || errors.Is(err, c.refusal) == (want == never) {
						t.Errorf("Run returned %v after %v, want its end after %v", err, took, want)
					}
				})
			})
		}
	}
}

// refusingConn fails new streams once it has an error.
type refusingConn struct {
	grpc.ClientConnInterface
	err *error
}

func (c refusingConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, o ...grpc.CallOption) (grpc.ClientStream, error) {
	if *c.err != nil {
		return nil, *c.err
	}
	return c.ClientConnInterface.NewStream(ctx, d, method, o...)
}

// treacherous is an error whose method does something else than return.
type treacherous func()

func (f treacherous) Error() string { f(); return "" }

func TestHandler_ErrorMisbehaves_FailsOnlyItsTask(t *testing.T) {
	var again treacherous
	again = func() { panic(again) }
	for name, h := range map[string]Handler{
		"returns one that panics":     func(context.Context, Task) ([]byte, error) { return nil, again },
		"panics with one that panics": func(context.Context, Task) ([]byte, error) { panic(again) },
		"returns one that exits":      func(context.Context, Task) ([]byte, error) { return nil, treacherous(runtime.Goexit) },
		"panics with one that exits":  func(context.Context, Task) ([]byte, error) { panic(treacherous(runtime.Goexit)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBalancer(t)
				w := start(t, b, Handlers{"f": h}, Options{Slots: 1, OnError: func(context.Context, Task, error) { panic(again) }})
				k := b.accept(t)
				for token := range uint64(2) {
					k.assign("f", token+1)
					wantFailure(t, k.answer(), "PANIC")
				}
				w.stop()
				k.closeNormally()
				w.wantNil()
			})
		})
	}
}

func TestHandler_OutlivesItsAttempt_IsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testkit.Output
		b, stuck, prompt := newBalancer(t), newGate(), newGate()
		w := start(t, b, Handlers{"stuck": stuck.handleUntilOpen, "prompt": prompt.handle}, Options{Slots: 3, Log: log.Logger(slog.LevelInfo)})
		k := b.accept(t)
		k.assign("stuck", 1)
		k.assign("prompt", 2)
		<-stuck.entered
		<-prompt.entered
		k.cancel(1, "ATTEMPT_TIMEOUT")
		k.cancel(2, "ATTEMPT_TIMEOUT")
		k.answer()
		time.Sleep(2 * overdueAfter)
		close(stuck.open)
		k.answer()
		for _, want := range []string{"task_id=task-b function=stuck reason=ATTEMPT_TIMEOUT for=5s held_slots=1 slots=3", "function=stuck after=10s held_slots=0"} {
			if got := log.String(); strings.Count(got, want) != 1 || strings.Contains(got, "prompt") {
				t.Errorf("want %q once in\n%s", want, got)
			}
		}
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
}
