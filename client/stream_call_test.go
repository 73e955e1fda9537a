package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "reparto/gen/reparto/v1"
)

type answerStream = pb.TaskService_StreamCallServer

// streamScript is a balancer that answers the nth StreamCall with the nth function, and all later ones with the last.
type streamScript struct {
	pb.UnimplementedTaskServiceServer
	healthpb.UnimplementedHealthServer
	answers []func(answerStream) error
	// absent makes it answer the health check as a proxy without a balancer does.
	absent atomic.Bool

	mu       sync.Mutex
	requests []*pb.SubmitRequest
}

func scriptStreams(t *testing.T, answers ...func(answerStream) error) (*streamScript, func(...Option) *Client) {
	b := &streamScript{answers: answers}
	l, s := bufconn.Listen(1<<20), grpc.NewServer(grpc.MaxRecvMsgSize(1<<20))
	pb.RegisterTaskServiceServer(s, b)
	healthpb.RegisterHealthServer(s, b)
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	t.Cleanup(func() {
		s.Stop()
		serving.Wait()
	})
	dialer := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) })
	return b, func(opts ...Option) *Client {
		conn, err := grpc.NewClient("passthrough:///scripted", grpc.WithTransportCredentials(insecure.NewCredentials()), dialer)
		if err != nil {
			t.Fatal(err)
		}
		c := New(conn, opts...)
		t.Cleanup(func() {
			c.Close()
			conn.Close()
		})
		return c
	}
}

func (b *streamScript) StreamCall(req *pb.SubmitRequest, to answerStream) error {
	b.mu.Lock()
	b.requests = append(b.requests, req)
	answer := b.answers[min(len(b.requests), len(b.answers))-1]
	b.mu.Unlock()
	return answer(to)
}

func (b *streamScript) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if b.absent.Load() {
		return nil, errBreak
	}
	return &healthpb.HealthCheckResponse{}, nil
}

func (b *streamScript) calls() []*pb.SubmitRequest {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.requests)
}

var errBreak = status.Error(codes.Unavailable, "no healthy upstream")

func errStopping(attempts string) error {
	return &Error{Code: codes.Unavailable, Reason: "DRAINING", Metadata: map[string]string{"attempts": attempts}}
}

// piecesThen sends a response for each piece, and ends the call with err.
func piecesThen(err error, pieces ...string) func(answerStream) error {
	return func(to answerStream) error {
		for _, p := range pieces {
			_ = to.Send(&pb.StreamCallResponse{Pieces: []*pb.Piece{{Content: &pb.Piece_Data{Data: []byte(p)}}}})
		}
		return err
	}
}

// wholeAnswer sends pieces and the result "done".
func wholeAnswer(pieces ...string) func(answerStream) error {
	return func(to answerStream) error {
		_ = piecesThen(nil, pieces...)(to)
		return to.Send(&pb.StreamCallResponse{Outcome: &pb.SubmitResponse{TaskId: "t", Result: []byte("done"), Attempt: 1}})
	}
}

// piecesThenSilence keeps the call open until the client ends it.
func piecesThenSilence(pieces ...string) func(answerStream) error {
	return func(to answerStream) error {
		_ = piecesThen(nil, pieces...)(to)
		<-to.Context().Done()
		return nil
	}
}

// readAll returns the pieces, joined by |, and the error of the loop, which Result must repeat.
func readAll(t *testing.T, s *Stream) (string, error) {
	t.Helper()
	var pieces []string
	var last error
	for piece, err := range s.Pieces() {
		if last != nil {
			t.Errorf("the loop goes on after %v", last)
		}
		if last = err; err == nil {
			pieces = append(pieces, string(piece))
		}
	}
	if out, err := s.Result(); !errors.Is(err, last) || err == nil && string(out.Result) != "done" {
		t.Errorf("Result returns %q, %v after a loop that ended with %v", out.Result, err, last)
	}
	return strings.Join(pieces, "|"), last
}

func TestStream_CallEnds_IsSubmittedAgainOnlyIfSafe(t *testing.T) {
	for name, c := range map[string]struct {
		first        func(answerStream) error
		idempotent   bool
		pieces, want string // want is the reason of the error
		calls        int
	}{
		"break":                         {piecesThen(errBreak), false, "", "FATE_UNKNOWN", 1},
		"break, idempotent":             {piecesThen(errBreak), true, "again", "", 2},
		"break after a piece":           {piecesThen(errBreak, "a"), true, "a", "STREAM_BROKEN", 1},
		"break after an empty piece":    {piecesThen(errBreak, ""), true, "", "STREAM_BROKEN", 1},
		"no outcome":                    {piecesThen(nil), false, "", "FATE_UNKNOWN", 1},
		"no outcome after a piece":      {piecesThen(nil, "a", "b"), true, "a|b", "STREAM_BROKEN", 1},
		"silence":                       {piecesThenSilence(), false, "", "FATE_UNKNOWN", 1},
		"silence, idempotent":           {piecesThenSilence(), true, "again", "", 2},
		"silence after a piece":         {piecesThenSilence("a"), true, "a", "STREAM_BROKEN", 1},
		"draining":                      {piecesThen(errStopping("0")), false, "again", "", 2},
		"draining after an attempt":     {piecesThen(errStopping("1")), false, "", "DRAINING", 1},
		"draining, idempotent":          {piecesThen(errStopping("1")), true, "again", "", 2},
		"draining after a piece":        {piecesThen(errStopping("0"), "a"), true, "a", "DRAINING", 1},
		"refused":                       {piecesThen(&Error{Code: codes.Unavailable, Reason: "NO_WORKER"}), true, "", "NO_WORKER", 1},
		"older balancer":                {piecesThen(status.Error(codes.Unimplemented, "unknown method StreamCall")), true, "", "FEATURE_MISSING", 1},
		"whole, with an empty piece":    {wholeAnswer("a", "", "b"), false, "a||b", "", 1},
		"whole, without a single piece": {wholeAnswer(), false, "", "", 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, dial := scriptStreams(t, c.first, wholeAnswer("again"))
				pieces, err := readAll(t, dial().Stream(t.Context(), Task{Function: "f", Idempotent: c.idempotent}))
				if c.want != "" {
					_ = wantError(t, err, c.want)
				} else if err != nil {
					t.Error(err)
				}
				if pieces != c.pieces || len(b.calls()) != c.calls {
					t.Errorf("pieces %q after %d calls; want %q after %d", pieces, len(b.calls()), c.pieces, c.calls)
				}
				for _, req := range b.calls() {
					if req.GetTaskId() != "" || req.GetLinger() != nil {
						t.Errorf("the balancer would refuse %v", req)
					}
				}
			})
		})
	}
}

func TestStream_ProxyWithoutBalancer_WaitsWithoutSendingTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, dial := scriptStreams(t, wholeAnswer("a"))
		b.absent.Store(true)
		c, began := dial(), time.Now()
		_, err := readAll(t, c.Stream(t.Context(), Task{Function: "f"}))
		if _ = wantError(t, err, "NO_CONNECTION"); time.Since(began) != defaultConnectTimeout {
			t.Errorf("it gave up after %v", time.Since(began))
		}
		_, err = readAll(t, c.Stream(t.Context(), Task{Function: "f", Timeout: time.Second}))
		if _ = wantError(t, err, "TASK_EXPIRED"); errors.Is(err, ErrFateUnknown) || len(b.calls()) != 0 {
			t.Errorf("%v after %d calls", err, len(b.calls()))
		}

		time.AfterFunc(5*time.Second, func() { b.absent.Store(false) })
		if pieces, err := readAll(t, c.Stream(t.Context(), Task{Function: "f", Timeout: time.Minute})); pieces != "a" || err != nil {
			t.Fatal(pieces, err)
		}
		if left := b.calls()[0].GetTimeout().AsDuration(); left > 55*time.Second || left < 50*time.Second {
			t.Errorf("the balancer got a timeout of %v; want what is left of a minute", left)
		}
	})
}

func TestStream_BalancerKeepsDraining_EndsAtTheRestartTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := scriptStreams(t, piecesThen(errStopping("0")))
		began := time.Now()
		_, err := readAll(t, dial().Stream(t.Context(), Task{Function: "f"}))
		if _ = wantError(t, err, "NO_CONNECTION"); time.Since(began) != defaultRestartTimeout {
			t.Errorf("it gave up after %v", time.Since(began))
		}
	})
}

func TestStream_SignsOfLife_KeepASilentCallOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := scriptStreams(t, func(to answerStream) error {
			for range 10 {
				time.Sleep(15 * time.Second)
				_ = to.Send(&pb.StreamCallResponse{})
			}
			return wholeAnswer("a")(to)
		})
		if pieces, err := readAll(t, dial().Stream(t.Context(), Task{Function: "f"})); pieces != "a" || err != nil {
			t.Error(pieces, err)
		}
	})
}

func TestStream_TimeoutPasses_EndsOnlyACallThatIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := scriptStreams(t, wholeAnswer("a", "b"), piecesThenSilence("a"))
		c, task := dial(), Task{Function: "f", Timeout: time.Second}
		for _, err := range c.Stream(t.Context(), task).Pieces() {
			if err != nil {
				t.Errorf("a slow loop lost an answer that came in time: %v", err)
			}
			time.Sleep(time.Hour)
		}
		began := time.Now()
		_, err := readAll(t, c.Stream(t.Context(), task))
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second+grace {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestStream_CallerLeaves_CancelsTheCall(t *testing.T) {
	for want, leave := range map[string]func(*Client, context.CancelFunc) (stay bool){
		"CANCELLED":     func(*Client, context.CancelFunc) bool { return false },
		"CONTEXT_ENDED": func(_ *Client, cancel context.CancelFunc) bool { cancel(); return true },
		"CLIENT_CLOSED": func(c *Client, _ context.CancelFunc) bool { return c.Close() == nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			ended := make(chan struct{})
			_, dial := scriptStreams(t, func(to answerStream) error {
				defer close(ended)
				return piecesThenSilence("a")(to)
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c := dial()
			s := c.Stream(ctx, Task{Function: "f", Idempotent: true})
			for _, err := range s.Pieces() {
				if err != nil || !leave(c, cancel) {
					break
				}
			}
			_, err := s.Result()
			_ = wantError(t, err, want)
			if synctest.Wait(); !isClosed(ended) {
				t.Errorf("%s: the call is still open", want)
			}
		})
	}
}

func TestStream_ReadTwice_SubmitsOnce(t *testing.T) {
	b, dial := scriptStreams(t, wholeAnswer("a"))
	s := dial().Stream(t.Context(), Task{Function: "f"})
	if out, err := s.Result(); string(out.Result) != "done" || err != nil {
		t.Fatal(out, err)
	}
	var errs []error
	for _, err := range s.Pieces() {
		errs = append(errs, err)
	}
	if len(errs) != 1 || errs[0] == nil || len(b.calls()) != 1 {
		t.Errorf("the second loop got %v, after %d calls", errs, len(b.calls()))
	}
}

func TestStream_TaskThatCannotStream_IsRefused(t *testing.T) {
	b, dial := scriptStreams(t, wholeAnswer())
	for want, task := range map[string]Task{
		"TASK_ID": {ID: "mine"}, "LINGER": {Linger: time.Second}, "KEY": {Key: "\xff"},
		"PAYLOAD_TOO_LARGE": {Payload: make([]byte, 1<<20+1), Idempotent: true},
	} {
		_, err := readAll(t, dial().Stream(t.Context(), task))
		_ = wantError(t, err, want)
	}
	if len(b.calls()) > 0 {
		t.Errorf("the balancer got %v", b.calls())
	}
}

func TestStream_TracerAndMiddleware_ApplyAsToSubmit(t *testing.T) {
	b, dial := scriptStreams(t, wholeAnswer("a"))
	recorder, provider := recording()
	c := dial(WithTracerProvider(provider), WithMiddleware(func(_ context.Context, o *Outgoing) { o.Key = "acme" }))
	if _, err := readAll(t, c.Stream(t.Context(), Task{Function: "f", Priority: 2})); err != nil {
		t.Fatal(err)
	}
	s, req := span(t, recorder), b.calls()[0]
	if !strings.Contains(req.GetMetadata()["traceparent"], s.SpanContext().SpanID().String()) || said(s, "messaging.message.id") != "t" {
		t.Errorf("the request %v does not belong to the span %v", req, s.Attributes())
	}
	if req.GetKey() != "acme" || req.GetPriority() != 2 {
		t.Errorf("the balancer got %v", req)
	}
}
