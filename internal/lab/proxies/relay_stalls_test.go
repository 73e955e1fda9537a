package proxies

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

const (
	stalledCalls = 4 // of each kind; the callers of half of them leave
	// A stalled call has 128 MiB to send, which exceeds the buffers on its way.
	stalledMessages, stalledMessageSize = 512, 256 << 10
)

// stalls has calls whose callers don't read, and calls whose server does not read until resume is closed.
type stalls struct {
	resume chan struct{}
	sent   atomic.Int64 // the messages of these calls
	ended  atomic.Int64 // counts those that have ended at the server
	calls  sync.WaitGroup
}

type countingStream struct {
	grpc.ServerStream
	sent *atomic.Int64
}

func (s countingStream) SendMsg(m any) error {
	defer s.sent.Add(1)
	return s.ServerStream.SendMsg(m)
}

func (s *stalls) intercept(impl any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if metadata.ValueFromIncomingContext(stream.Context(), "x-stall") == nil {
		return next(impl, stream)
	}
	defer s.ended.Add(1)
	if info.IsClientStream {
		s.await(stream.Context())
	}
	return next(impl, countingStream{stream, &s.sent})
}

func (s *stalls) await(ctx context.Context) {
	select {
	case <-s.resume:
	case <-ctx.Done():
	}
}

// download reads the first messages of a long answer, once the stalls are resumed.
func (s *stalls) download(ctx context.Context, stub testpb.TestServiceClient) error {
	request := &testpb.StreamingOutputCallRequest{}
	for range stalledMessages {
		request.ResponseParameters = append(request.ResponseParameters, &testpb.ResponseParameters{Size: stalledMessageSize})
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := stub.StreamingOutputCall(ctx, request)
	s.await(ctx)
	for i := 0; i < stalledMessages/8 && err == nil; i++ {
		_, err = stream.Recv()
	}
	return err
}

// upload sends messages until the stalls are resumed, and checks that the server has got all of them.
func (s *stalls) upload(ctx context.Context, stub testpb.TestServiceClient) error {
	stream, err := stub.StreamingInputCall(ctx)
	if err != nil {
		return err
	}
	request := &testpb.StreamingInputCallRequest{Payload: &testpb.Payload{Body: make([]byte, stalledMessageSize)}}
	for n := 1; n <= stalledMessages; n++ {
		if err := stream.Send(request); err != nil {
			return errors.Join(err, stream.RecvMsg(new(testpb.StreamingInputCallResponse)))
		}
		s.sent.Add(1)
		select {
		case <-s.resume:
			resp, err := stream.CloseAndRecv()
			if got := int(resp.GetAggregatedPayloadSize()); err != nil || got != n*stalledMessageSize {
				return fmt.Errorf("the server has got %d bytes of %d messages: %w", got, n, err)
			}
			return nil
		default:
		}
	}
	return errors.New("an upload was never held up")
}

// converse makes a unary call and a call of one turn.
func converse(ctx context.Context, stub testpb.TestServiceClient) error {
	if _, err := stub.EmptyCall(ctx, &testpb.Empty{}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := stub.FullDuplexCall(ctx)
	if err != nil {
		return err
	}
	return takeTurn(stream)
}

func takeTurn(stream testpb.TestService_FullDuplexCallClient) error {
	request := &testpb.StreamingOutputCallRequest{ResponseParameters: []*testpb.ResponseParameters{{Size: 1}}}
	_ = stream.Send(request) // Recv returns the error
	_, err := stream.Recv()
	return err
}

func TestRelay_CallersAndServerStopReading_OtherCallsGoOn(t *testing.T) {
	testkit.Long(t)
	eachFront(t, func(t *testing.T, start func(one, two string, s stores) front) {
		b, s := startBalancer(t, dispatch.Options{}), &stalls{resume: make(chan struct{})}
		f := start(b, b, storeEach)
		w := startForwarder(t, f.workers, "grpc://"+serveInterop(t, grpc.StreamInterceptor(s.intercept)))
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer s.calls.Wait()
		defer cancel()
		healthy := testpb.NewTestServiceClient(awaitService(t, f.clients, testService))
		if err := converse(ctx, healthy); err != nil { // the proxy now has a connection that it could share
			t.Fatal(err)
		}
		watch, err := healthy.FullDuplexCall(ctx)
		if err != nil {
			t.Fatal(err)
		}
		leaving, leave := context.WithCancel(ctx)
		defer leave()
		for i := range stalledCalls {
			own := []context.Context{ctx, leaving}[i%2]
			for _, call := range []func(context.Context, testpb.TestServiceClient) error{s.download, s.upload} {
				stub := testpb.NewTestServiceClient(dial(t, f.clients))
				s.calls.Go(func() {
					err := call(metadata.AppendToOutgoingContext(own, "x-stall", "1"), stub)
					if err != nil && own == ctx {
						t.Errorf("a stalled call: %v", err)
					}
				})
			}
		}
		for unchanged := 0; unchanged < 30; unchanged++ { // until all buffers are full
			before := s.sent.Load()
			if err := converse(ctx, healthy); err != nil {
				t.Fatalf("beside stalled calls: %v", err)
			}
			if before < 2*stalledCalls || s.sent.Load() != before {
				unchanged = 0
			}
		}
		if sent := s.sent.Load(); sent >= stalledCalls*stalledMessages {
			t.Errorf("the stalled calls have sent %d messages", sent)
		}
		leave()
		// Behind HAProxy, the end of an upload waits behind its unread messages.
		testkit.Eventually(t, "the server has ended the abandoned downloads", func() bool {
			return s.ended.Load() >= stalledCalls/2
		})
		close(s.resume)
		s.calls.Wait()
		testkit.Eventually(t, "the server has ended all", func() bool { return s.ended.Load() == 2*stalledCalls })
		if err := takeTurn(watch); err != nil {
			t.Errorf("a stream that was open all the time: %v", err)
		}
		if n := w.Count("msg=registered"); n != 1 {
			t.Errorf("the worker has registered %d times", n)
		}
	})
}

// HAProxy carries these calls by HTTP/1.1 for a part of their way, where a request usually ends before its response.
func TestRelay_ServerActsBeforeTheRequestsEnd_CallerSeesItAtOnce(t *testing.T) {
	testkit.Long(t)
	eachFront(t, func(t *testing.T, start func(one, two string, s stores) front) {
		left := make(chan error, 1)
		actEarly := func(_ any, stream grpc.ServerStream, info *grpc.StreamServerInfo, _ grpc.StreamHandler) error {
			if !info.IsServerStream {
				return status.Error(codes.FailedPrecondition, "refused")
			}
			_ = stream.SendHeader(metadata.Pairs("x-early", "1")) // the caller checks it
			<-stream.Context().Done()
			left <- stream.Context().Err()
			return nil
		}
		intercept := func(impl any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			if !strings.Contains(info.FullMethod, testService) {
				return next(impl, stream)
			}
			return actEarly(impl, stream, info, next)
		}
		b := startBalancer(t, dispatch.Options{})
		f := start(b, b, storeEach)
		startForwarder(t, f.workers, "grpc://"+serveInterop(t, grpc.StreamInterceptor(intercept)))
		stub := testpb.NewTestServiceClient(awaitService(t, f.clients, testService))
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()

		request := &testpb.StreamingInputCallRequest{Payload: &testpb.Payload{Body: make([]byte, 16<<10)}}
		for range 20 {
			upload, err := stub.StreamingInputCall(ctx)
			if err != nil {
				t.Fatal(err)
			}
			for upload.Send(request) == nil {
			}
			if _, err := upload.CloseAndRecv(); status.Code(err) != codes.FailedPrecondition {
				t.Fatalf("a refused upload ends with %v", err)
			}
		}

		silent, err := stub.FullDuplexCall(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if header, err := silent.Header(); len(header["x-early"]) != 1 {
			t.Fatalf("the headers are %v, %v", header, err)
		}
		cancel()
		if err := testkit.Receive(t, "the server learns that the caller has left", left); !errors.Is(err, context.Canceled) {
			t.Errorf("the server's call ends with %v", err)
		}
	})
}
