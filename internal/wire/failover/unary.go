package failover

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/loop"
)

// repeatable has the methods of which two calls at once do no more than one.
var repeatable = sync.OnceValue(func() map[string]bool {
	methods := map[string]bool{
		pb.TaskService_Enqueue_FullMethodName: true, pb.TaskService_RunTask_FullMethodName: true,
		pb.TaskService_CancelTask_FullMethodName: true, pb.TaskService_AnswerTask_FullMethodName: true,
		healthpb.Health_Check_FullMethodName: true,
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("reparto.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				m := s.Methods().Get(j)
				if o, _ := m.Options().(*descriptorpb.MethodOptions); o.GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS {
					methods["/"+string(s.FullName())+"/"+string(m.Name())] = true
				}
			}
		}
		return true
	})
	return methods
})

// Copied is a call option. Invoke sets *To if it has sent a copy of the call.
type Copied struct {
	grpc.EmptyCallOption
	To *bool
}

// Invoke makes a unary call. If a repeatable call is silent for too long, Invoke sends copies
// beside it, and returns the first answer. Any other call is sent once, right after a health check
// was answered.
func (c *Conn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return c.ended(method, c.invoke(c.moves.context(ctx), method, req, resp, opts))
}

func (c *Conn) invoke(ctx context.Context, method string, req, resp any, opts []grpc.CallOption) error {
	if !repeatable()[method] {
		for since := time.Now().Add(-Trust); !c.checkSince(ctx, since); since = time.Now() {
			if ctx.Err() != nil {
				return status.FromContextError(ctx.Err()).Err()
			}
			if end, ok := ctx.Deadline(); ok && time.Until(end) <= 0 {
				<-ctx.Done() // its timer is about to fire
			}
		}
		return c.conn.Invoke(ctx, method, req, resp, opts...)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k := copies{Conn: c, method: method, req: req.(proto.Message), respType: resp.(proto.Message).ProtoReflect().Type(), opts: opts}
	copying := after(patience+asked(req), func() {
		if k.run(ctx) {
			cancel()
		}
	})
	err := c.conn.Invoke(ctx, method, req, resp, opts...)
	if !copying.stop(cancel) {
		return err
	}
	for _, o := range opts {
		if copied, ok := o.(Copied); ok && k.sent {
			*copied.To = true
		}
	}
	if err == nil || k.resp == nil {
		return err
	}
	proto.Merge(resp.(proto.Message), k.resp)
	return k.err
}

// asked returns how long a request asks the balancer to wait.
func asked(req any) time.Duration {
	switch q := req.(type) {
	case *pb.WaitTaskRequest:
		return q.GetTimeout().AsDuration()
	case *pb.RunTaskRequest:
		return q.GetWait().AsDuration()
	}
	return 0
}

// copies are those of one call.
type copies struct {
	*Conn
	method   string
	req      proto.Message
	respType protoreflect.MessageType
	opts     []grpc.CallOption

	sent bool
	resp proto.Message // nil until a copy is answered
	err  error
}

// run sends one copy at a time, until one is answered or ctx ends. It reports whether one was.
func (k *copies) run(ctx context.Context) bool {
	transfer := Patience(int64(proto.Size(k.req))) - patience
	if !loop.Sleep(ctx, transfer) {
		return false
	}
	k.Check(ctx)
	req := notFresh(k.req)
	opts := slices.DeleteFunc(slices.Clone(k.opts), func(o grpc.CallOption) bool {
		_, written := o.(grpc.PeerCallOption) // by the first call
		return written
	})
	for try := 1; ctx.Err() == nil; try++ {
		if k.try(ctx, req, opts, afterSilent(try)+transfer+asked(req)) {
			return true
		}
	}
	return false
}

// try sends a copy, and reports whether it was answered. If not, it returns after limit and a
// check, or when ctx ends.
func (k *copies) try(ctx context.Context, req proto.Message, opts []grpc.CallOption, limit time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer after(limit, func() {
		k.Check(ctx)
		cancel()
	}).stop(cancel)
	k.sent = true
	resp := k.respType.New().Interface()
	err := k.conn.Invoke(ctx, k.method, req, resp, opts...)
	if code := status.Code(err); err != nil && (ctx.Err() != nil || code == codes.Unavailable || code == codes.ResourceExhausted) {
		<-ctx.Done() // the first call may still succeed
		return false
	}
	k.resp, k.err = resp, err
	return true
}

// notFresh returns the request for a copy: a balancer may have its tasks already.
func notFresh(req proto.Message) proto.Message {
	switch q := proto.Clone(req).(type) {
	case *pb.EnqueueRequest:
		for _, t := range q.Tasks {
			t.FreshId = false
		}
		return q
	case *pb.RunTaskRequest:
		if q.Task != nil {
			q.Task.FreshId = false
		}
		return q
	}
	return req
}
