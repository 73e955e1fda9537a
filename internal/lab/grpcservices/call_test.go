package grpcservices

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestCall(t *testing.T) { each(t, calls) }

// mirror returns the request's metadata as headers and trailers, and fails if asked to.
func mirror(ctx context.Context, in string) (string, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	err := errors.Join(grpc.SendHeader(ctx, md), grpc.SetTrailer(ctx, metadata.MD{"last-bin": md["key-bin"]}))
	if in == "fail" {
		err = status.Error(codes.NotFound, "as asked")
	}
	return strings.ToValidUTF8(fmt.Sprint(map[string][]string(md)), "?"), err
}

var calls = map[string]func(*balancer){
	"OK": func(b *balancer) {
		b.serve(echo)
		b.want(b.call(b.as("shop"), do, "hola"), "hola")
		b.want(b.call(b.ctx, do, ""), "")
	},
	"each status with details, and no retry": func(b *balancer) {
		statusOf := func(code int) *status.Status {
			st, _ := status.New(codes.Code(code), "año\n100%").WithDetails(&errdetails.ErrorInfo{Reason: "MINE"}, wrapperspb.Int32(7))
			return st
		}
		var runs atomic.Int32
		b.serve(func(_ context.Context, in string) (string, error) { runs.Add(1); return "", statusOf(len(in)).Err() })
		for code := 1; code <= 16; code++ {
			if err := b.call(b.ctx, get, strings.Repeat("x", code)).err; !proto.Equal(status.Convert(err).Proto(), statusOf(code).Proto()) || int(runs.Load()) != code {
				b.Errorf("code %d: %v after %d runs", code, err, runs.Load())
			}
		}
	},
	"plain error, panic, malformed request": func(b *balancer) {
		b.serve(func(_ context.Context, in string) (string, error) { return "", errors.New(in[1:] + "\xff") })
		b.wantError(b.call(b.ctx, do, "x").err, codes.Unknown, "")
		b.wantError(b.call(b.ctx, do, "").err, codes.Internal, "PANIC")
		b.wantError(b.conn.Invoke(b.ctx, do, wrapperspb.Bytes([]byte{0xff}), &wrapperspb.StringValue{}), codes.Internal, "")
	},
	"binary and repeated metadata, headers and trailers": func(b *balancer) {
		b.serve(mirror)
		ctx := b.with("key-bin", "\x00\xff", "key-bin", "", "tag", "b", "tag", "a", "traceparent", "00-1")
		b.want(b.call(ctx, do, ""), "map[key-bin:[\x00? ] reparto-principal:[root] tag:[b a] traceparent:[00-1]]")
		for _, in := range []string{"", "fail"} {
			var header, trailer metadata.MD
			b.call(ctx, do, in, grpc.Header(&header), grpc.Trailer(&trailer))
			if !slices.Equal(header["tag"], []string{"b", "a"}) || header["last-bin"] != nil || !reflect.DeepEqual(trailer, metadata.MD{"last-bin": {"\x00\xff", ""}}) {
				b.Errorf("%q: headers %q, trailers %q", in, header, trailer)
			}
		}
	},
	"deadline": func(b *balancer) {
		began, _ := b.hang()
		far, cancel := context.WithTimeout(context.WithoutCancel(b.ctx), time.Hour)
		defer cancel()
		b.begin(far, do, "")
		if end, _ := testkit.Receive(b, "it runs", began).Deadline(); (time.Until(end) - time.Hour).Abs() > 2*testkit.Patience {
			b.Errorf("the handler has %v, want an hour", time.Until(end))
		}
		near, cancel := context.WithTimeout(b.ctx, 50*time.Millisecond)
		defer cancel()
		if err := b.call(near, do, "").err; status.Code(err) != codes.DeadlineExceeded {
			b.Error(err)
		}
	},
	"cancel in the queue": func(b *balancer) {
		b.withdraw()
		ctx, cancel := context.WithCancel(b.ctx)
		done := b.begin(ctx, do, "")
		b.await(0, 1)
		cancel()
		b.wantError((<-done).err, codes.Canceled, "")
		b.await(0, 0)
	},
	"cancel in the handler": func(b *balancer) {
		began, _ := b.hang()
		ctx, cancel := context.WithCancel(b.ctx)
		b.begin(ctx, do, "")
		running := testkit.Receive(b, "it runs", began)
		cancel()
		if <-running.Done(); !strings.Contains(context.Cause(running).Error(), "CLIENT_GONE") {
			b.Error(context.Cause(running))
		}
	},
	"unknown method": func(b *balancer) {
		b.serve(echo)
		for _, name := range []string{"/test.A/Other", "/test.B/Do", "/reparto.v1.TaskService/Other", "/a/b/c", "/a/" + strings.Repeat("b", 200)} {
			b.wantError(b.call(b.ctx, name, "").err, codes.Unimplemented, "UNKNOWN_METHOD")
		}
	},
	"without a route, streams are refused before they send": func(b *balancer) {
		b.serve(echo)
		for _, desc := range streams {
			s, err := b.conn.NewStream(b.ctx, &desc, "/test.A/"+desc.StreamName)
			if err == nil {
				err = s.RecvMsg(&wrapperspb.StringValue{})
			}
			b.wantError(err, codes.Unimplemented, "UNKNOWN_METHOD")
		}
	},
	"no message, or two": func(b *balancer) {
		b.serve(echo)
		for _, n := range []int{0, 2} {
			s, err := b.conn.NewStream(b.ctx, &streams[0], do)
			if err != nil {
				b.Fatal(err)
			}
			for range n {
				s.SendMsg(wrapperspb.String("x"))
			}
			s.CloseSend()
			b.wantError(s.RecvMsg(&wrapperspb.StringValue{}), codes.Unimplemented, "NOT_UNARY")
		}
	},
	"over-size, also if compressed": func(b *balancer) {
		b.serve(func(_ context.Context, in string) (string, error) { return strings.Replace(in, "+", "++", 1), nil })
		most := strings.Repeat("x", maxPayload-4)
		for _, o := range []grpc.CallOption{grpc.EmptyCallOption{}, grpc.UseCompressor("gzip")} {
			b.want(b.call(b.ctx, do, most, o), most)
			b.wantError(b.call(b.ctx, do, most+"x", o).err, codes.ResourceExhausted, "PAYLOAD_TOO_LARGE")
			b.wantError(b.call(b.ctx, do, most[1:]+"+", o).err, codes.ResourceExhausted, "RESULT_TOO_LARGE")
		}
	},
	"over-metadata": func(b *balancer) {
		b.serve(func(ctx context.Context, in string) (string, error) {
			return "", grpc.SetHeader(ctx, metadata.Pairs("k", in))
		})
		most := strings.Repeat("x", 16<<10-len("rpc:k"))
		b.want(b.call(b.with("k", most), do, most), "")
		b.want(b.call(b.with(slices.Repeat([]string{"k", "v"}, 64)...), do, ""), "")
		for _, r := range []reply{b.call(b.with("k", most+"x"), do, ""), b.call(b.ctx, do, most+"x"), b.call(b.with(slices.Repeat([]string{"k", "v"}, 65)...), do, "")} {
			b.wantError(r.err, codes.ResourceExhausted, "METADATA_TOO_LARGE")
		}
	},
	"no right": func(b *balancer) {
		b.serve(echo)
		for _, name := range []string{do, "/test.A/Other"} { // so that it can't find out which exist
			b.wantError(b.call(b.as("other"), name, "").err, codes.PermissionDenied, "MAY_NOT_SUBMIT")
			b.wantError(b.call(b.Context(), name, "").err, codes.Unauthenticated, "NO_CREDENTIALS")
		}
	},
	"worker lost: once, and again if idempotent": func(b *balancer) {
		began, kill := b.hang()
		once, again := b.begin(b.ctx, do, "x"), b.begin(b.ctx, get, "x")
		testkit.Receive(b, "one runs", began)
		testkit.Receive(b, "both run", began)
		b.serve(echo)
		kill()
		b.wantError((<-once).err, codes.Unavailable, "WORKER_LOST")
		b.want(<-again, "x")
	},
	"retry policy of the client": func(b *balancer) {
		var runs atomic.Int32
		b.serve(func(context.Context, string) (string, error) {
			if runs.Add(1) < 3 {
				return "", status.Error(codes.Unavailable, "not yet")
			}
			return "third", nil
		})
		b.conn = dial(b, b.Addr().String(), grpc.WithDefaultServiceConfig(`{"methodConfig": [{"name": [{"service": "test.A"}], "retryPolicy":
			{"maxAttempts": 3, "initialBackoff": "0.001s", "maxBackoff": "0.001s", "backoffMultiplier": 1, "retryableStatusCodes": ["UNAVAILABLE"]}}]}`))
		b.want(b.call(b.ctx, do, ""), "third")
	},
	"wait for ready": func(b *balancer) {
		b.serve(echo)
		var reachable atomic.Bool
		b.conn = dial(b, b.Addr().String(), grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if !reachable.Load() {
				return nil, errors.New("no route")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}))
		done := b.begin(b.ctx, do, "x", grpc.WaitForReady(true))
		testkit.Eventually(b, "connecting fails", func() bool { return b.conn.GetState() == connectivity.TransientFailure })
		reachable.Store(true)
		b.conn.ResetConnectBackoff()
		b.want(<-done, "x")
	},
	"two services with one method name": func(b *balancer) {
		var one, two worker.Services
		register(&one, "test.A", echo)
		register(&two, "test.B", func(ctx context.Context, _ string) (string, error) { name, _ := grpc.Method(ctx); return name, nil })
		b.work(worker.Merge(one.Handlers(), two.Handlers()))
		b.want(b.call(b.ctx, do, "x"), "x")
		b.want(b.call(b.ctx, "/test.B/Do", "x"), "/test.B/Do")
	},
	"a service appears later, leaves and returns": func(b *balancer) {
		b.wantError(b.call(b.ctx, do, "").err, codes.Unimplemented, "UNKNOWN_METHOD")
		b.withdraw()
		b.wantError(b.call(b.with("reparto-fail-fast", "1"), do, "").err, codes.Unavailable, "NO_WORKER")
		done := b.begin(b.ctx, do, "x")
		b.await(0, 1)
		b.serve(echo)
		b.want(<-done, "x")
	},
	"task ID": func(b *balancer) {
		var runs atomic.Int32
		b.serve(func(context.Context, string) (string, error) { return strconv.Itoa(int(runs.Add(1))), nil })
		ctx := b.with("reparto-task-id", "order-1")
		b.want(b.call(ctx, do, "x"), "1")
		b.want(b.call(ctx, do, "x"), "1")
		b.wantError(b.call(ctx, do, "y").err, codes.AlreadyExists, "TASK_ID_CONFLICT")
	},
	"invalid options": func(b *balancer) {
		b.serve(echo)
		for _, c := range [][3]string{{"priority", "6", "PRIORITY"}, {"priority", "x", "PRIORITY"}, {"task-id", "a b", "TASK_ID"}, {"key", strings.Repeat("k", 129), "KEY"}, {"fail-fast", "x", "METADATA"}, {"delay", "1h", "METADATA"}} {
			b.wantError(b.call(b.with("reparto-"+c[0], c[1]), do, "").err, codes.InvalidArgument, c[2])
		}
	},
	"interceptors and unsupported methods": func(b *balancer) {
		s := &worker.Services{}
		register(s, "test.A", echo)
		reflection.RegisterV1(s)
		for _, mark := range []string{"1", "2", "3"} {
			s.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
				return next(ctx, wrapperspb.String(req.(*wrapperspb.StringValue).Value+mark))
			})
		}
		b.work(s.Handlers())
		b.want(b.call(b.ctx, do, "x"), "x123")
		b.want(reply{text: fmt.Sprint(s.Unsupported())}, "[/grpc.reflection.v1.ServerReflection/ServerReflectionInfo]")
	},
	"by Submit": func(b *balancer) {
		b.serve(mirror)
		resp, err := pb.NewTaskServiceClient(b.conn).Submit(b.ctx, &pb.SubmitRequest{Function: do, Payload: []byte("\n\x04fail"), Metadata: map[string]string{"rpc:tag": "a"}})
		if f := resp.GetFailure(); f.GetReason() != "RPC_STATUS" || len(f.Status) == 0 || resp.Metadata["rpc:tag"] != "a" {
			b.Error(resp, err)
		}
	},
	"a stopping balancer finishes the call": func(b *balancer) {
		b.serve(func(ctx context.Context, in string) (string, error) {
			for b.drain(); b.health("test.A") == "SERVING"; {
			}
			return in, nil
		})
		b.want(b.call(b.ctx, do, "x"), "x")
	},
}

func TestCall_MethodForgottenOrSwitchedOff_IsUnimplemented(t *testing.T) {
	b := start(t, server.Options{API: api.Options{RememberMethods: 1}})
	b.withdraw()
	b.wantError(b.call(b.ctx, do, "").err, codes.Unimplemented, "UNKNOWN_METHOD")
	b = start(t, server.Options{API: api.Options{NoMethods: true}})
	b.serve(echo)
	b.wantError(b.call(b.ctx, do, "").err, codes.Unimplemented, "")
	if resp, _ := b.request("POST", do, ""); resp.StatusCode != 501 || b.health("test.A") != "NotFound" {
		t.Errorf("HTTP: %s, health: %s", resp.Status, b.health("test.A"))
	}
}
