package worker

import (
	"context"
	"errors"
	"io"
	"path"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/wire"
	"reparto/internal/wire/method"
	"reparto/internal/wire/relay"
)

// route runs relayed calls as calls to the methods of a gRPC service.
type route struct {
	service
	interceptUnary  grpc.UnaryServerInterceptor  // nil: none
	interceptStream grpc.StreamServerInterceptor // nil: none
}

var errNotRelayed = errors.New("this function has the streaming methods of a gRPC service: call one with its stub")

func (r *route) handle(ctx context.Context, t Task) ([]byte, error) {
	j, _ := ctx.Value(jobKey{}).(*job)
	if j == nil || !method.IsRoute(j.function) || j.enqueued != 0 {
		return nil, Fail(string(reason.InvalidPayload), errNotRelayed)
	}
	call := j.openRelay(ctx)
	defer call.close()
	_, name, err := call.Recv()
	if err != nil {
		return nil, failWithStatus(brokenRelay(err))
	}
	serving, cancel := context.WithCancel(metadata.NewIncomingContext(call.ctx, method.DecodeRequest(t.Metadata)))
	defer cancel()
	answer := &relayedAnswer{methodStream: newMethodStream(string(name)), call: call}
	stream := &serverStream{ctx: grpc.NewContextWithServerTransportStream(serving, answer), answer: answer}
	methodErr := r.serve(string(name), stream)
	cancel()
	if err := answer.end(); err != nil {
		return nil, failWithStatus(brokenRelay(err))
	}
	if err := attachMetadata(ctx, answer.End()); err != nil {
		return nil, err
	}
	if methodErr != nil {
		return nil, failWithStatus(methodErr)
	}
	return nil, nil
}

// serve calls a method by its full name. A grpc.StreamDesc without a name takes any method.
func (r *route) serve(name string, stream grpc.ServerStream) error {
	for _, m := range r.desc.Streams {
		if m.StreamName != path.Base(name) && m.StreamName != "" {
			continue
		}
		if r.interceptStream == nil {
			return m.Handler(r.impl, stream)
		}
		info := &grpc.StreamServerInfo{FullMethod: name, IsClientStream: m.ClientStreams, IsServerStream: m.ServerStreams}
		return r.interceptStream(r.impl, stream, info, m.Handler)
	}
	// The call of a unary method takes the route if it has arrived while no worker offered the method.
	for _, m := range r.desc.Methods {
		if m.MethodName != path.Base(name) {
			continue
		}
		resp, err := m.Handler(r.impl, stream.Context(), stream.RecvMsg, r.interceptUnary)
		if err != nil {
			return err
		}
		return stream.SendMsg(resp)
	}
	return status.Errorf(codes.Unimplemented, "unknown method %s for service %s", path.Base(name), r.desc.ServiceName)
}

// relayedAnswer sends the headers and messages of a relayed call. It is its grpc.ServerTransportStream.
type relayedAnswer struct {
	*methodStream
	call *relayedCall

	sending  sync.Mutex // held during each Send of call; it guards the rest
	hasHead  bool
	hasEnded bool
}

// SendHeader sends the headers at once.
func (a *relayedAnswer) SendHeader(md metadata.MD) error {
	a.sending.Lock()
	defer a.sending.Unlock()
	if err := a.methodStream.SendHeader(md); err != nil {
		return err
	}
	return a.sendHead()
}

// sendHead sends the headers unless it has done so. The caller holds a.sending.
func (a *relayedAnswer) sendHead() error {
	if a.hasHead {
		return nil
	}
	a.hasHead = true
	head := method.EncodeHead(a.takeHeader())
	return a.send(func() error { return a.call.Send(relay.Head, head) })
}

// send calls one of the call's methods that send, and returns a status. The caller holds a.sending.
func (a *relayedAnswer) send(send func() error) error {
	if a.hasEnded {
		return brokenRelay(io.EOF)
	}
	if err := send(); err != nil {
		return brokenRelay(err)
	}
	return nil
}

func (a *relayedAnswer) sendMessage(message wire.Parts) error {
	a.sending.Lock()
	defer a.sending.Unlock()
	if err := a.sendHead(); err != nil {
		return err
	}
	return a.send(func() error { return a.call.SendParts(message) })
}

// end is for a method that has returned. It returns nil when the balancer has passed on the whole answer. Without
// headers it sends no head, since a client retries only a call that has had none.
func (a *relayedAnswer) end() error {
	a.sending.Lock()
	defer a.sending.Unlock()
	a.hasEnded = true
	if header := a.takeHeader(); len(header) > 0 {
		if err := a.call.Send(relay.Head, method.EncodeHead(header)); err != nil {
			return err
		}
	}
	return a.call.finish()
}

// serverStream is the grpc.ServerStream of a relayed call.
type serverStream struct {
	ctx    context.Context
	answer *relayedAnswer
	hasAll bool // the caller's last message was received; only RecvMsg uses it
}

func (s *serverStream) Context() context.Context        { return s.ctx }
func (s *serverStream) SetHeader(md metadata.MD) error  { return s.answer.SetHeader(md) }
func (s *serverStream) SendHeader(md metadata.MD) error { return s.answer.SendHeader(md) }
func (s *serverStream) SetTrailer(md metadata.MD)       { _ = s.answer.SetTrailer(md) } // it never fails

func (s *serverStream) SendMsg(m any) error {
	if message, isForwarded := m.(*wire.Parts); isForwarded {
		return s.answer.sendMessage(*message)
	}
	data, err := encodeResponse(m)
	if err != nil {
		return err
	}
	return s.answer.sendMessage(wire.PartsOf(data))
}

func (s *serverStream) RecvMsg(m any) error {
	if s.hasAll {
		return io.EOF
	}
	kind, message, err := s.answer.call.RecvParts()
	if err != nil {
		return brokenRelay(err)
	}
	if kind == relay.End {
		s.hasAll = true
		return io.EOF
	}
	if to, isForwarded := m.(*wire.Parts); isForwarded {
		*to = message
		return nil
	}
	return decodeRequest(message.Join(), m)
}
