package client

import (
	"context"
	"math"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/callwait"
	"reparto/internal/wire/method"
	"reparto/internal/wire/stopped"
)

// Conn returns a connection for the generated stubs of gRPC services that run as workers:
//
//	greeter := pb.NewGreeterClient(c.Conn())
//
// Its unary calls share the stream of Submit, so many concurrent calls cost less than on a plain connection. Each is
// the same call as a plain one: it has the same statuses, metadata, deadline and principal, and it starts at most once,
// also if the connection breaks. Streaming methods use the plain connection. So does any unary call that would not be
// the same on the stream, that has a request of 256 KiB or more, or that finds no stream open, such as the first.
//
// If you have supplied the connection or dial options, all calls are plain ones, so that your interceptors and
// credentials apply to each. The Client logs that once. WithStubsOnStream says that they may be skipped.
//
// Where calls share the stream, a unary call accepts the options grpc.Header, Trailer, WaitForReady, OnFinish,
// MaxCallSendMsgSize and MaxCallRecvMsgSize. With any other option it returns INVALID_ARGUMENT, and sends nothing.
//
// Calls on the stream count towards WithMaxInFlight. No call passes the Client's middleware.
func (c *Client) Conn() grpc.ClientConnInterface { return stubConn{c} }

// stubConn is the connection that Conn returns.
type stubConn struct{ client *Client }

// methodCall is what a call has beside its task if it comes from Conn. It is guarded like the call.
type methodCall struct {
	// mayHaveStarted is set when the call is settled. If it is false, a plain call can't start the method a second time.
	mayHaveStarted bool

	// These are the fields of the call's pb.StreamOutcome, if one has arrived.
	needsPlainCall bool
	status         []byte
	metadata       map[string]string
}

func (m *methodCall) record(o *pb.StreamOutcome) {
	m.needsPlainCall, m.status, m.metadata = o.GetNeedsPlainCall(), o.GetStatus(), o.GetMetadata()
}

// maxStreamedMetadata is the most values that a call on the stream has in its metadata. It keeps a frame's entries below
// the number that a balancer decodes.
const maxStreamedMetadata = 256

// NewStream implements grpc.ClientConnInterface.
func (s stubConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, name string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if s.client.isClosed() {
		return nil, s.client.errClosed("")
	}
	return s.client.conn.NewStream(ctx, desc, name, opts...)
}

// Invoke implements grpc.ClientConnInterface.
func (s stubConn) Invoke(ctx context.Context, name string, request, response any, opts ...grpc.CallOption) error {
	defer callwait.Begin(ctx, name)()
	o := callOptions{maxSend: math.MaxInt, maxReceive: math.MaxInt}
	unfit := o.read(opts)
	if !s.client.stubsShareStream {
		s.client.warnedOfStubs.Do(s.client.warnings.PlainStubs)
		return s.invokePlain(ctx, name, request, response, &o)
	}
	if unfit != nil {
		return o.finish(unfit)
	}
	call, result, err := s.tryStream(ctx, name, request, o.maxSend)
	if !call.mayHaveStarted {
		return s.invokePlain(ctx, name, request, response, &o)
	}
	o.setMetadata(call.metadata)
	if err = call.statusOr(ctx, err); err == nil {
		err = decodeResponse(result, response, o.maxReceive)
	}
	return stopped.NoteFor(ctx, name, o.finish(err))
}

func (s stubConn) invokePlain(ctx context.Context, name string, request, response any, o *callOptions) error {
	if s.client.isClosed() {
		return o.finish(s.client.errClosed(""))
	}
	return stopped.NoteFor(ctx, name, s.client.conn.Invoke(ctx, name, request, response, o.given...))
}

// tryStream makes a call on the stream if it can. It leaves every faulty call unstarted, so that the error is gRPC's own.
func (s stubConn) tryStream(ctx context.Context, name string, request any, maxSend int) (*methodCall, []byte, error) {
	call := &methodCall{}
	md, _ := metadata.FromOutgoingContext(ctx)
	t := Task{Function: name, Metadata: method.EncodeCall(md)}
	_, isOfWorker := method.Service(name)
	isValid := isOfWorker && method.IsLegal(md) && len(t.Metadata) <= maxStreamedMetadata
	if !isValid || isLarge(request) || ctx.Err() != nil || !s.hasStream() {
		return call, nil, nil
	}
	encoded, err := encoding.GetCodecV2(protocodec.Name).Marshal(request)
	if err != nil {
		return call, nil, err
	}
	t.Payload = encoded.Materialize() // the writer may still read it after the call has returned
	encoded.Free()
	if len(t.Payload) > maxSend {
		return call, nil, nil
	}
	k := s.client.spare()
	k.task, k.deadline, k.method = t, t.begin(ctx), call
	out, err := s.client.submit(ctx, k)
	return call, out.Result, err
}

// largeRequest is the size in bytes from which a call is a plain one. On the stream, such a request would be copied once
// more, and would delay the small ones behind it.
const largeRequest = 256 << 10

func isLarge(request any) bool {
	message, isMessage := request.(proto.Message)
	return isMessage && proto.Size(message) >= largeRequest
}

func (s stubConn) hasStream() bool {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	return !s.client.closed && s.client.streams.isAccepting()
}

// statusOr returns the error of a call that was sent. err is the error of its task.
func (m *methodCall) statusOr(ctx context.Context, err error) error {
	switch {
	case len(m.status) > 0:
		var st spb.Status
		if err := proto.Unmarshal(m.status, &st); err != nil {
			return status.Errorf(codes.Internal, "the balancer has sent an invalid status: %v", err)
		}
		return status.ErrorProto(&st)
	case err != nil && ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	}
	return err
}

// decodeResponse uses the codes and words of gRPC for its errors.
func decodeResponse(encoded []byte, response any, most int) error {
	if len(encoded) > most {
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", len(encoded), most)
	}
	err := encoding.GetCodecV2(protocodec.Name).Unmarshal(mem.BufferSlice{mem.SliceBuffer(encoded)}, response)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}
