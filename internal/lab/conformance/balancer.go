package conformance

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// balancer is the scripted server. It answers nothing by itself: streams and calls wait in
// these queues until the row takes them.
type balancer struct {
	options  []grpc.ServerOption
	conns    []net.Conn
	down     atomic.Bool // new connections are closed at once
	rejected int         // how many were
	tokens   uint64      // assignments so far
	checks   int         // of the health
	// hasWatches may be set before listen. Without it, WatchTasks is an unknown method.
	hasWatches bool
	// old makes the balancer one of the last release, which does not announce feature.Release.
	old atomic.Bool
	// infos counts the answers to GetServerInfo.
	infos int

	workers      []*stream[pb.WorkRequest, pb.WorkResponse]
	clients      []*stream[pb.SubmitStreamRequest, pb.SubmitStreamResponse]
	enqueues     []*unary[pb.EnqueueRequest, pb.EnqueueResponse]
	waits        []*unary[pb.WaitTaskRequest, pb.WaitTaskResponse]
	answers      []*unary[pb.AnswerTaskRequest, pb.AnswerTaskResponse]
	reschedules  []*unary[pb.RescheduleTaskRequest, pb.RescheduleTaskResponse]
	limitUpdates []*limitsUpdate
	signals      []*unary[pb.SendSignalRequest, pb.SendSignalResponse]
	retries      []*unary[pb.RetryTaskRequest, pb.RetryTaskResponse]
	repairs      []*unary[pb.RepairTaskRequest, pb.RepairTaskResponse]
	uploads      []*unary[pb.PrepareUploadRequest, pb.PrepareUploadResponse]
	completions  []*unary[pb.CompleteUploadRequest, pb.CompleteUploadResponse]
	watches      []*watch
	reads        []*outputRead
	streamCalls  []*streamCall
}

// listen starts the balancer and sets its address in x.connection.
func (x *scene) listen() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	x.ok(err)
	x.connection.Balancer = l.Addr().String()
	if x.connection.CAFile != "" {
		x.connection.Balancer = fmt.Sprint("localhost:", l.Addr().(*net.TCPAddr).Port)
	}
	server := grpc.NewServer(append(x.balancer.options,
		grpc.WaitForHandlers(true), grpc.MaxRecvMsgSize(64<<20),
		grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(1<<20),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}))...)
	pb.RegisterWorkerServiceServer(server, services{x: x})
	pb.RegisterTaskServiceServer(server, services{x: x})
	pb.RegisterPayloadServiceServer(server, services{x: x})
	pb.RegisterAdminServiceServer(server, featureAdmin{x: x})
	healthpb.RegisterHealthServer(server, servingHealth{OnCheck: func() {
		x.post(func() {
			x.note("sdk", "checks the health")
			x.balancer.checks++
		})
	}})
	b := &x.balancer
	l = cuttableListener{
		Listener: l, Down: &b.down,
		OnAccept: func(c net.Conn) { x.post(func() { b.conns = append(b.conns, c) }) },
		OnReject: func() { x.post(func() { b.rejected++ }) },
	}
	x.running.Go(func() { _ = server.Serve(l) }) // it ends by Stop
	x.cleanup(server.Stop)
}

// cut closes all TCP connections without a gRPC status, as a proxy does.
func (x *scene) cut() {
	x.note("balancer", "cuts its connections")
	for _, c := range x.balancer.conns {
		_ = c.Close() // the SDK may have closed it
	}
	x.balancer.conns = nil
}

// crash imitates a balancer that is killed, and is back after the SDK has failed to connect.
// It keeps the port, which another process could take otherwise.
func (x *scene) crash() {
	b := &x.balancer
	b.rejected = 0
	b.down.Store(true)
	x.cut()
	x.until("an attempt to connect", func() bool { return b.rejected > 0 })
	b.down.Store(false)
}

// refusal returns a gRPC error as the balancer makes it.
func (x *scene) refusal(code codes.Code, why reason.Reason) error {
	s, err := status.New(code, "refused by the exam").WithDetails(&errdetails.ErrorInfo{Domain: "reparto", Reason: string(why)})
	x.ok(err)
	return s.Err()
}

type services struct {
	pb.UnimplementedWorkerServiceServer
	pb.UnimplementedTaskServiceServer
	pb.UnimplementedPayloadServiceServer
	x *scene
}

func (s services) Work(call pb.WorkerService_WorkServer) error {
	return serveStream(s.x, &s.x.balancer.workers, call)
}

func (s services) SubmitStream(call pb.TaskService_SubmitStreamServer) error {
	return serveStream(s.x, &s.x.balancer.clients, call)
}

func (s services) Enqueue(ctx context.Context, q *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.enqueues, q)
}

func (s services) WaitTask(ctx context.Context, q *pb.WaitTaskRequest) (*pb.WaitTaskResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.waits, q)
}

func (s services) PrepareUpload(ctx context.Context, q *pb.PrepareUploadRequest) (*pb.PrepareUploadResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.uploads, q)
}

func (s services) CompleteUpload(ctx context.Context, q *pb.CompleteUploadRequest) (*pb.CompleteUploadResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.completions, q)
}

// reply is a message to the SDK or, without one, the end of the call.
type reply[A any] struct {
	message *A
	err     error
}

// responder is the balancer's side of a call or stream.
type responder[A any] struct {
	x             *scene
	authorization string
	replies       chan reply[A]
}

// send queues a message, which must not be changed afterwards.
func (r responder[A]) send(message *A) {
	r.x.note("balancer", message)
	r.replies <- reply[A]{message: message}
}

// end ends the call after the queued messages; with nil, its status is OK.
func (r responder[A]) end(err error) {
	r.x.note("balancer", fmt.Sprint("ends the call: ", status.Code(err)))
	r.replies <- reply[A]{err: err}
}

// unary is a call that waits for the row's answer.
type unary[Q, A any] struct {
	responder[A]
	request *Q
	from    string // the client's end of the connection
	over    bool   // the SDK has ended the call
}

func serveUnary[Q, A any](ctx context.Context, x *scene, queue *[]*unary[Q, A], request *Q) (*A, error) {
	u := &unary[Q, A]{responder: responder[A]{x, authorizationOf(ctx), make(chan reply[A], 1)}, request: request}
	if p, ok := peer.FromContext(ctx); ok {
		u.from = p.Addr.String()
	}
	x.post(func() {
		x.note("sdk", request)
		*queue = append(*queue, u)
	})
	select {
	case r := <-u.replies:
		return r.message, r.err
	case <-ctx.Done():
		x.post(func() { u.over = true })
		return nil, ctx.Err()
	}
}

// stream is a Work or SubmitStream call.
type stream[Q, A any] struct {
	responder[A]
	call    grpc.BidiStreamingServer[Q, A]
	reading chan struct{} // closed by read
	handle  func(*Q)
	pause   atomic.Pointer[chan struct{}] // if set, the reader waits for it after a frame
	over    error                         // why no more frames come; io.EOF: the SDK closed its side
}

func serveStream[Q, A any](x *scene, queue *[]*stream[Q, A], call grpc.BidiStreamingServer[Q, A]) error {
	ctx := call.Context()
	s := &stream[Q, A]{responder: responder[A]{x, authorizationOf(ctx), make(chan reply[A], 16*queued)}, call: call, reading: make(chan struct{})}
	x.post(func() {
		x.note("sdk", "opens a stream")
		*queue = append(*queue, s)
	})
	x.running.Go(s.receive)
	return s.relay(ctx, call.Send)
}

// relay sends the replies on a stream, and returns the status with which it ends.
func (r responder[A]) relay(ctx context.Context, send func(*A) error) error {
	for {
		select {
		case next := <-r.replies:
			if next.message == nil {
				return next.err
			}
			if err := send(next.message); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// read starts to pass the stream's frames to handle, on the row's goroutine.
func (s *stream[Q, A]) read(handle func(*Q)) {
	s.handle = handle
	close(s.reading)
}

func (s *stream[Q, A]) receive() {
	for gate := &s.reading; ; gate = s.pause.Load() {
		if gate != nil {
			select {
			case <-*gate:
			case <-s.x.ctx.Done():
				return
			}
		}
		frame, err := s.call.Recv()
		if err != nil {
			s.x.post(func() {
				s.x.note("stream", err)
				s.over = err
			})
			return
		}
		s.x.post(func() {
			s.x.note("sdk", frame)
			s.handle(frame)
		})
	}
}

// until is scene.until, but fails as soon as no more frames can come.
func (s *stream[Q, A]) until(what string, holds func() bool) {
	s.x.until(what, func() bool { return holds() || s.over != nil })
	s.x.check(holds(), "the stream ended (%v) while the row waited for %s", s.over, what)
}

func (s *stream[Q, A]) awaitClose() {
	s.until("the SDK to close its side", func() bool { return s.over == io.EOF })
}
