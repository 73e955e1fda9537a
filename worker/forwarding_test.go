package worker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/forward"
)

// assignStreaming assigns calls that stream.
func (k *fakeSession) assignStreaming(function string, tokens ...uint64) {
	frame := &pb.WorkResponse{}
	for _, token := range tokens {
		a := assignment(function, token)
		a.TakesOutput = true
		frame.AssignTasks = append(frame.AssignTasks, a)
	}
	k.send(frame)
}

// startForwarding is like start, for a worker that forwards.
func startForwarding(t *testing.T, b *balancer, h Handlers, o Options) *subject {
	ctx, stop := context.WithCancel(forward.AsForwarder(t.Context()))
	w := &subject{t: t, stop: stop, err: make(chan error, 1)}
	go func() { w.err <- Run(ctx, b.conn, h, o) }()
	return w
}

func TestForwards_SessionBreaks_WaitingCallIsNotBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := startForwarding(t, b, Handlers{"g": g.handle}, Options{Slots: 1, Prefetch: 1})
		b.acceptForwarding(t).assignStreaming("g", 1, 2)
		<-g.entered
		b.down()
		b.up()
		k := b.acceptForwarding(t)
		wantFailure(t, k.answer(), "NOT_BEGUN")
		close(g.open)
		wantResult(t, k.answer(), 1, "done")
		w.wantRunning()
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
}

func TestForwards_DrainTimeoutPasses_OnlyTheWaitingCallIsNotBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := startForwarding(t, b, Handlers{"g": g.handle}, Options{Slots: 1, Prefetch: 1, DrainTimeout: time.Second})
		k := b.acceptForwarding(t)
		k.assignStreaming("g", 1, 2)
		<-g.entered
		w.stop()
		k.awaitDrain()
		k.sendDrain(0)
		wantFailure(t, k.answer(), "NOT_BEGUN")
		wantFailure(t, k.answer(), "CANCELLED")
		_ = k.awaitEnd()
		w.wantNil()
	})
}

func TestForwards_ServerIsNotReady_FrameWithTheReturnedCallPauses(t *testing.T) {
	server := new(forward.Readiness)
	for range 2 { // each session begins unpaused
		server.SetPaused(true)
		stream := new(recordingStream)
		p := newPool(forward.WithReadiness(forward.AsForwarder(t.Context()), server), nil, &Options{Slots: 1}, nil)
		s := &session{ctx: t.Context(), pool: p, stream: stream, log: slog.New(slog.DiscardHandler), limits: limitsOf(nil)}
		if err := p.add([]*pb.AssignTask{assignment("g", 1)}); err != nil {
			t.Fatal(err)
		}
		for _, paused := range []bool{true, true, false, false} {
			server.SetPaused(paused)
			if _, err := s.sendFrame(new(frame)); err != nil {
				t.Fatal(err)
			}
		}
		if want := []string{"paused true, 1 results", "paused false, 0 results"}; !slices.Equal(stream.frames, want) {
			t.Errorf("the frames are %q; want %q", stream.frames, want)
		}
	}
}

type recordingStream struct {
	pb.WorkerService_WorkClient
	frames []string
}

func (s *recordingStream) Send(f *pb.WorkRequest) error {
	s.frames = append(s.frames, fmt.Sprintf("paused %v, %d results", f.GetPause().GetPaused(), len(f.GetTaskResults())))
	return nil
}

// acceptForwarding accepts a worker as a balancer that can forward does.
func (b *balancer) acceptForwarding(t *testing.T) *fakeSession {
	t.Helper()
	k := b.awaitRegistration(t)
	k.send(&pb.WorkResponse{Ack: &pb.Ack{HeartbeatIntervalMs: 5000, ReconnectWindowMs: 1000, Features: announced}})
	go k.sendHeartbeats()
	return k
}

func TestForwards_BalancerStaysAway_ClosesItsRequestsOnceTheyAreGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began, closed := newBalancer(t), make(chan struct{}), make(chan time.Time, 1)
		w := startForwarding(t, b, Handlers{"g": func(ctx context.Context, _ Task) ([]byte, error) {
			close(began)
			<-ctx.Done()
			closed <- time.Now()
			return nil, ctx.Err()
		}}, Options{DrainTimeout: time.Second})
		b.acceptForwarding(t).assignStreaming("g", 1)
		<-began
		b.down()
		lost := time.Now()
		// The balancer may need three heartbeats to notice, and then waits for its window.
		if after := (<-closed).Sub(lost); after < 17*time.Second || after > 35*time.Second {
			t.Errorf("the request was closed after %v", after)
		}
		w.stop()
		_ = w.result()
	})
}
