package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

// shop records the effects of a handler, and what its worker logs and sends.
type shop struct {
	mu      sync.Mutex
	effects []string
	log     strings.Builder
	saves   []*pb.Save
	records int // in saves and results
	// sentinels is Options.Errors.
	sentinels []error
	// repeats is the RepeatFailure of each step.
	repeats atomic.Bool
	// edit, if not nil, changes the balancer's frames.
	edit func(*pb.WorkResponse)
}

// effect records an effect, and returns how often it has happened.
func (s *shop) effect(name string) (count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects = append(s.effects, name)
	for _, each := range s.effects {
		if each == name {
			count++
		}
	}
	return count
}

// step is a step whose function returns these errors in its first calls.
func (s *shop) step(ctx context.Context, name string, errs ...error) error {
	options := worker.StepOptions{RepeatFailure: s.repeats.Load()}
	return errorOf(worker.StepWith(ctx, name, options, func(context.Context) (int, error) {
		if count := s.effect(name); count <= len(errs) {
			return 0, errs[count-1]
		}
		return 1, nil
	}))
}

// repeating returns a handler whose calls of shop.step are no decisions.
func repeating(handler func(context.Context, *shop) error) func(context.Context, *shop) error {
	return func(ctx context.Context, s *shop) error {
		s.repeats.Store(true)
		return handler(ctx, s)
	}
}

// slowStep has its effect after a time, unless its context ends first.
func (s *shop) slowStep(ctx context.Context, name string, d time.Duration) error {
	return errorOf(worker.Step(ctx, name, func(ctx context.Context) (int, error) {
		select {
		case <-time.After(d):
			return s.effect(name), nil
		case <-ctx.Done():
			return s.effect(name + "-aborted"), ctx.Err()
		}
	}))
}

func (s *shop) want(t *site, effects string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.effects, " "); got != effects {
		t.Errorf("got the effects %q, want %q", got, effects)
	}
}

func (s *shop) wantWarnings(t *site, text string, count int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Count(s.log.String(), text); got != count {
		t.Errorf("the log has %q %d times, want %d:\n%s", text, got, count, &s.log)
	}
}

func (s *shop) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

type shopStream struct {
	grpc.ClientStream
	shop *shop
}

func (s shopStream) SendMsg(m any) error {
	frame := m.(*pb.WorkRequest)
	s.shop.mu.Lock()
	s.shop.saves = append(s.shop.saves, frame.GetSaves()...)
	for _, save := range frame.GetSaves() {
		s.shop.records += min(len(save.GetJournal()), 1)
	}
	for _, result := range frame.GetTaskResults() {
		if len(result.GetJournal()) > 0 || result.GetReplacesJournal() {
			s.shop.records++
		}
	}
	s.shop.mu.Unlock()
	return s.ClientStream.SendMsg(m)
}

func (s shopStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil && s.shop.edit != nil {
		s.shop.edit(m.(*pb.WorkResponse))
	}
	return err
}

// open starts a worker that runs f as the function "run".
func (s *shop) open(at *site, f func(context.Context) error) siteWorker {
	log := slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
	o := worker.Options{Log: log, Errors: s.sentinels}
	return at.work(runs(f), o, intercept(func(inner grpc.ClientStream) grpc.ClientStream {
		return shopStream{inner, s}
	}))
}

func intercept(wrap func(grpc.ClientStream) grpc.ClientStream) grpc.DialOption {
	return grpc.WithStreamInterceptor(func(
		ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		stream, err := open(ctx, d, cc, method, o...)
		return wrap(stream), err
	})
}

// atShop runs a handler as the task "run", and then the test.
func atShop(t *testing.T, handler func(context.Context, *shop) error, test func(*site, *shop)) {
	atSite(t, func(at *site) {
		s := &shop{}
		s.open(at, func(ctx context.Context) error { return handler(ctx, s) })
		at.begin("")
		test(at, s)
	})
}

// atNewShop is atShop, but another worker, which has seen no error, takes over during the handler's first nap.
func atNewShop(t *testing.T, handler func(context.Context, *shop) error, test func(*site, *shop)) {
	atSite(t, func(at *site) {
		s := &shop{}
		run := func(ctx context.Context) error { return handler(ctx, s) }
		first := s.open(at, run)
		at.begin("")
		time.Sleep(5 * time.Second)
		first.stop()
		s.open(at, run)
		test(at, s)
	})
}

var (
	errDeclined = errors.New("the card is declined")
	errBusy     = worker.Retry(errors.New("busy"), 0)
)

func nap(ctx context.Context) error { return worker.Sleep(ctx, "nap", 10*time.Second) }
