package grpcservices

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"reparto/internal/api"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// chatServices has the service test.Chat, whose method Both runs h.
func chatServices(h func(grpc.ServerStream) error) *worker.Services {
	both := streams[0]
	both.Handler = func(_ any, stream grpc.ServerStream) error { return h(stream) }
	s := &worker.Services{}
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "test.Chat", Streams: []grpc.StreamDesc{both}}, nil)
	return s
}

// repeatMessages answers each message with itself.
func repeatMessages(stream grpc.ServerStream) error {
	for {
		var m wrapperspb.StringValue
		err := stream.RecvMsg(&m)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := stream.SendMsg(&m); err != nil {
			return err
		}
	}
}

func (b *balancer) openChat(ctx context.Context, method string) grpc.ClientStream {
	b.Helper()
	stream, err := b.conn.NewStream(ctx, &streams[0], "/test.Chat/"+method)
	b.wantError(err, codes.OK, "")
	return stream
}

func say(stream grpc.ClientStream, text string) reply {
	_ = stream.SendMsg(wrapperspb.String(text)) // RecvMsg returns the error
	return hear(stream)
}

func hear(stream grpc.ClientStream) reply {
	var out wrapperspb.StringValue
	err := stream.RecvMsg(&out)
	return reply{out.GetValue(), err}
}

func TestServices_StreamingMethod(t *testing.T) {
	each(t, map[string]func(*balancer){
		"interceptors run in order": func(b *balancer) {
			s := chatServices(repeatMessages)
			for _, mark := range []string{"1", "2", "3"} {
				s.StreamInterceptor(func(impl any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
					stream.SetTrailer(metadata.Pairs("seen", fmt.Sprint(mark, *info)))
					return next(impl, stream)
				})
			}
			b.work(s.Handlers())
			stream := b.openChat(b.ctx, "Both")
			b.want(say(stream, "a"), "a")
			_ = stream.CloseSend() // it never fails
			if r := hear(stream); !errors.Is(r.err, io.EOF) {
				b.Fatal(r)
			}
			const info = "{/test.Chat/Both true true}"
			b.want(reply{text: strings.Join(stream.Trailer()["seen"], "")}, "1"+info+"2"+info+"3"+info)
		},
		"headers arrive before any message": func(b *balancer) {
			b.work(chatServices(func(stream grpc.ServerStream) error {
				caller := metadata.ValueFromIncomingContext(stream.Context(), "reparto-principal")
				if err := grpc.SendHeader(stream.Context(), metadata.MD{"caller": caller}); err != nil {
					return err
				}
				return repeatMessages(stream)
			}).Handlers())
			header, err := b.openChat(b.ctx, "Both").Header()
			b.want(reply{fmt.Sprint(header["caller"]), err}, "[root]")
		},
		"a status follows its messages": func(b *balancer) {
			b.work(chatServices(func(stream grpc.ServerStream) error {
				for range 100 {
					_ = stream.SendMsg(wrapperspb.String(strings.Repeat("x", 10_000))) // the caller counts them
				}
				return status.Error(codes.OutOfRange, "no more")
			}).Handlers())
			stream := b.openChat(b.ctx, "Both")
			for range 100 {
				b.wantError(hear(stream).err, codes.OK, "")
			}
			b.wantError(hear(stream).err, codes.OutOfRange, "")
		},
		"an unknown method, and a panic": func(b *balancer) {
			b.work(chatServices(func(grpc.ServerStream) error { panic("broken") }).Handlers())
			b.wantError(hear(b.openChat(b.ctx, "Other")).err, codes.Unimplemented, "")
			b.wantError(hear(b.openChat(b.ctx, "Both")).err, codes.Internal, "PANIC")
		},
		"the caller leaves, or the worker is lost": func(b *balancer) {
			ended := make(chan error, 2)
			kill := b.work(chatServices(func(stream grpc.ServerStream) error {
				err := repeatMessages(stream)
				<-stream.Context().Done()
				ended <- err
				return err
			}).Handlers())
			ctx, leave := context.WithCancel(b.ctx)
			first, second := b.openChat(ctx, "Both"), b.openChat(b.ctx, "Both")
			b.want(say(first, "a"), "a")
			b.want(say(second, "b"), "b")
			leave()
			b.wantError(testkit.Receive(b, "the first method ends", ended), codes.Canceled, "")
			kill()
			b.wantError(testkit.Receive(b, "the second method ends", ended), codes.Unavailable, "")
			if err := hear(second).err; status.Code(err) != codes.Unavailable {
				b.Error(err)
			}
		},
		"a unary call takes the route": func(b *balancer) {
			s := &worker.Services{}
			register(withRoute{s}, "test.A", echo)
			b.work(worker.Handlers{"/test.A/": s.Handlers()["/test.A/"]})
			b.want(b.call(b.ctx, do, "x"), "x")
		},
	})
}

// withRoute gives a service streaming methods, and so a route.
type withRoute struct{ *worker.Services }

func (r withRoute) RegisterService(desc *grpc.ServiceDesc, impl any) {
	desc.Streams = streams
	r.Services.RegisterService(desc, impl)
}

// serveWithHealth runs a worker whose test.A answers with its name. It counts the calls of its middleware.
func (b *balancer) serveWithHealth(name string, h *health.Server, wrapped *atomic.Int32) (kill func()) {
	s := &worker.Services{}
	healthpb.RegisterHealthServer(s, h)
	register(s, "test.A", func(context.Context, string) (string, error) { return name, nil })
	register(s, "test.B", echo)
	return b.work(worker.Merge(s.Handlers()).With(func(next worker.Handler) worker.Handler {
		return func(ctx context.Context, t worker.Task) ([]byte, error) {
			wrapped.Add(1)
			return next(ctx, t)
		}
	}))
}

func TestServices_HealthSaysNotServing_GetsNoCallsUntilItServes(t *testing.T) {
	for _, names := range [][]string{{""}, {"test.A", "test.B"}} {
		t.Run(fmt.Sprint(names), func(t *testing.T) {
			t.Parallel()
			// A paused worker keeps its methods known for longer than they are remembered.
			b, h := start(t, server.Options{API: api.Options{RememberMethods: 1}}), health.NewServer()
			set := func(s healthpb.HealthCheckResponse_ServingStatus) {
				for _, name := range names {
					h.SetServingStatus(name, s)
				}
			}
			var wrapped atomic.Int32
			set(healthpb.HealthCheckResponse_NOT_SERVING)
			b.serveWithHealth("sick", h, &wrapped)
			killWell := b.serveWithHealth("well", health.NewServer(), new(atomic.Int32))
			for range 20 {
				b.want(b.call(b.ctx, do, ""), "well")
			}
			killWell()
			b.await(1, 0)
			waiting := b.begin(b.ctx, do, "")
			b.await(1, 1)
			set(healthpb.HealthCheckResponse_SERVING)
			b.want(<-waiting, "sick")
			if n := wrapped.Load(); n != 1 {
				t.Errorf("the middleware has run %d times for one call", n)
			}

			b.serveWithHealth("well", health.NewServer(), new(atomic.Int32))
			set(healthpb.HealthCheckResponse_NOT_SERVING)
			testkit.Eventually(t, "all calls reach the healthy instance", func() bool {
				for range 50 {
					if b.call(b.ctx, do, "").text != "well" {
						return false
					}
				}
				return true
			})
		})
	}
}

func TestServices_PausedWorkerLeaves_ItsServiceIsForgotten(t *testing.T) {
	b, h := start(t, server.Options{API: api.Options{RememberMethods: 1}}), health.NewServer()
	h.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	kill := b.serveWithHealth("sick", h, new(atomic.Int32))
	testkit.Eventually(t, "the worker has paused", func() bool { return b.health("test.A") == "NOT_SERVING" })
	kill()
	testkit.Eventually(t, "the service is unknown", func() bool { return b.health("test.A") == "NotFound" })
	b.wantError(b.call(b.ctx, do, "").err, codes.Unimplemented, "UNKNOWN_METHOD")
}

func TestServices_OneOfTwoServicesIsNotServing_StillGetsCalls(t *testing.T) {
	b, h := start(t, server.Options{}), health.NewServer()
	h.SetServingStatus("test.B", healthpb.HealthCheckResponse_NOT_SERVING)
	b.serveWithHealth("a", h, new(atomic.Int32))
	b.want(b.call(b.ctx, do, ""), "a")
}
