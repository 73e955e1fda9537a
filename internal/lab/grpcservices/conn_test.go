package grpcservices

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// connMetadata is metadata that a connection adds to each call, as credentials or a proxy do.
type connMetadata map[string]string

func (m connMetadata) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return m, nil
}

func (connMetadata) RequireTransportSecurity() bool { return false }

func tokenOf(principal string) connMetadata {
	return connMetadata{"authorization": "Bearer " + principal}
}

// sdk is a Client on a connection that counts its plain unary calls, and its tries to open the shared stream.
type sdk struct {
	*client.Client
	conn         *grpc.ClientConn
	plain, opens atomic.Int32
}

func (b *balancer) newSDK(md connMetadata, o ...grpc.DialOption) *sdk {
	s := &sdk{}
	countCall := func(
		ctx context.Context, name string, in, out any, cc *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		if !strings.HasPrefix(name, "/grpc.health.") {
			s.plain.Add(1)
		}
		return next(ctx, name, in, out, cc, o...)
	}
	countStream := func(
		ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, name string, next grpc.Streamer, o ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		if name == pb.TaskService_SubmitStream_FullMethodName {
			s.opens.Add(1)
		}
		return next(ctx, d, cc, name, o...)
	}
	o = append(o, grpc.WithUnaryInterceptor(countCall), grpc.WithStreamInterceptor(countStream))
	s.conn = dial(b, b.Addr().String(), append(o, grpc.WithPerRPCCredentials(md))...)
	s.Client = client.New(s.conn, client.WithStubsOnStream())
	b.Cleanup(func() { s.Close() })
	return s
}

// openSDK returns once the balancer has accepted or refused the stream, which any task makes it do.
func (b *balancer) openSDK(md connMetadata, o ...grpc.DialOption) *sdk {
	s := b.newSDK(md, o...)
	if _, err := s.Submit(b.Context(), client.Task{Function: "no such function"}); err == nil {
		b.Fatal("the balancer has run a task with an invalid name")
	}
	return s
}

// sdkByToken makes each call with the Conn of a Client that has the call's token.
type sdkByToken struct {
	grpc.ClientConnInterface
	b       *balancer
	mu      sync.Mutex
	clients map[string]*sdk
}

func (s *sdkByToken) Invoke(ctx context.Context, name string, in, out any, o ...grpc.CallOption) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	token := strings.Join(md["authorization"], "")
	delete(md, "authorization")
	return s.of(token).Conn().Invoke(metadata.NewOutgoingContext(ctx, md), name, in, out, o...)
}

func (s *sdkByToken) of(token string) *sdk {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clients[token] == nil {
		md := connMetadata{"authorization": token}
		maps.DeleteFunc(md, func(_, value string) bool { return value == "" })
		s.clients[token] = s.b.openSDK(md)
	}
	return s.clients[token]
}

func TestConn_CasesOfPlainCalls_Pass(t *testing.T) {
	// These cases set up a connection of their own, or compress.
	ofPlainOnly := []string{"retry policy of the client", "wait for ready", "over-size, also if compressed"}
	cases := map[string]func(*balancer){}
	for _, table := range []map[string]func(*balancer){calls, scheduling} {
		for name, run := range table {
			cases[name] = func(b *balancer) {
				byToken := &sdkByToken{b: b, clients: map[string]*sdk{}}
				byToken.of("Bearer root")
				b.shared = byToken
				run(b)
			}
		}
	}
	maps.DeleteFunc(cases, func(name string, _ func(*balancer)) bool { return slices.Contains(ofPlainOnly, name) })
	each(t, cases)
}

// observed is all that a caller learns from a call.
type observed struct {
	text            string
	status          string
	header, trailer metadata.MD
	finished        []codes.Code
}

func observe(ctx context.Context, conn grpc.ClientConnInterface, name string, in any, o ...grpc.CallOption) observed {
	var got observed
	var out wrapperspb.StringValue
	onFinish := grpc.OnFinish(func(err error) { got.finished = append(got.finished, status.Code(err)) })
	err := conn.Invoke(ctx, name, in, &out, append(o, grpc.Header(&got.header), grpc.Trailer(&got.trailer), onFinish)...)
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(status.Convert(err).Proto())
	got.text, got.status = out.Value, string(encoded)
	got.header, got.trailer = metadata.Join(got.header), metadata.Join(got.trailer)
	delete(got.header, "content-type")
	delete(got.trailer, "content-type")
	delete(got.trailer, "grpc-status-details-bin")
	return got
}

func TestConn_EachCall_EqualsAPlainOne(t *testing.T) {
	const plain = 1
	shop := tokenOf("shop")
	proxied := connMetadata{"authorization": "Bearer shop", "x-real-ip": "192.0.2.1", "reparto-key": "k"}
	cases := map[string]struct {
		ofConn     connMetadata
		ofCall     []string
		method     string
		request    any
		options    []grpc.CallOption
		plainCalls int32
	}{
		"no metadata":          {ofConn: shop},
		"metadata":             {ofConn: shop, ofCall: []string{"a", "2", "a", "1", "key-bin", "\xff", "traceparent", "t"}},
		"a status":             {ofConn: shop, ofCall: []string{"key-bin", "\x00"}, request: wrapperspb.String("fail")},
		"an invalid option":    {ofConn: shop, ofCall: []string{"reparto-priority", "9"}},
		"a forged principal":   {ofConn: shop, ofCall: []string{"reparto-principal", "root"}},
		"the service's token":  {ofConn: shop, ofCall: []string{"authorization", "Bearer a.b.c"}},
		"metadata of a proxy":  {ofConn: proxied, ofCall: []string{"a", "1"}},
		"only that of a proxy": {ofConn: proxied},
		"too much metadata":    {ofConn: shop, ofCall: slices.Repeat([]string{"k", "v"}, 65)},
		"a large response":     {ofConn: shop, options: []grpc.CallOption{grpc.MaxCallRecvMsgSize(3)}},
		"wait for ready":       {ofConn: shop, options: []grpc.CallOption{grpc.WaitForReady(true), grpc.StaticMethod()}},

		"a name of the proxy": {ofConn: proxied, ofCall: []string{"x-real-ip", "192.0.2.9"}, plainCalls: plain},
		"another principal":   {ofConn: shop, ofCall: []string{"reparto-authorization", "Bearer root"}, plainCalls: plain},
		"a token per call":    {ofCall: []string{"authorization", "Bearer shop"}, plainCalls: plain},
		"a token for the service on the connection": {
			ofConn: connMetadata{"reparto-authorization": "Bearer shop", "authorization": "Bearer a.b.c"}, plainCalls: plain,
		},
		"no right":          {ofConn: tokenOf("other"), plainCalls: plain},
		"a task ID":         {ofConn: shop, ofCall: []string{"reparto-task-id", "order-1"}, plainCalls: plain},
		"an unknown method": {ofConn: shop, method: "/test.A/Other", plainCalls: plain},
		"an ordinary name":  {ofConn: tokenOf("root"), method: "/sum", plainCalls: plain},
		"an illegal value":  {ofConn: shop, ofCall: []string{"a", "ñ"}, plainCalls: plain},
		"an illegal name":   {ofConn: shop, ofCall: []string{"a b", "1"}, plainCalls: plain},
		"no message":        {ofConn: shop, request: "text", plainCalls: plain},
		"a large request":   {ofConn: shop, request: wrapperspb.String(strings.Repeat("x", maxPayload)), plainCalls: plain},
		"above its own limit": {
			ofConn: shop, options: []grpc.CallOption{grpc.MaxCallSendMsgSize(1)}, plainCalls: plain,
		},
	}
	b := start(t, server.Options{})
	b.serve(mirror)
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := b.openSDK(c.ofConn)
			ctx := metadata.NewOutgoingContext(b.ctx, metadata.Pairs(c.ofCall...))
			if c.method == "" {
				c.method = do
			}
			if c.request == nil {
				c.request = wrapperspb.String("hola")
			}
			got := observe(ctx, s.Conn(), c.method, c.request, c.options...)
			if n := s.plain.Load(); n != c.plainCalls {
				t.Errorf("it has made %d plain calls, want %d", n, c.plainCalls)
			}
			if want := observe(ctx, s.conn, c.method, c.request, c.options...); !reflect.DeepEqual(got, want) {
				t.Errorf("got  %.300q\nwant %.300q", fmt.Sprint(got), fmt.Sprint(want))
			}
		})
	}
}

func TestConn(t *testing.T) { each(t, connCases) }

// use makes call use a Client's Conn. The context of calls then has no token.
func (b *balancer) use(s *sdk) context.Context {
	b.shared = s.Conn()
	return metadata.NewOutgoingContext(b.ctx, nil)
}

var connCases = map[string]func(*balancer){
	"the first call has the stream opened": func(b *balancer) {
		b.serve(echo)
		s := b.newSDK(tokenOf("shop"))
		ctx := b.use(s)
		testkit.Eventually(b, "a call takes the stream", func() bool {
			before := s.plain.Load()
			b.want(b.call(ctx, do, "x"), "x")
			return s.plain.Load() == before
		})
	},
	"a refused stream is not tried for each call": func(b *balancer) {
		b.serve(echo)
		s := b.openSDK(nil)
		b.use(s)
		for range 50 {
			b.want(b.call(b.ctx, do, "x"), "x")
		}
		if n := s.opens.Load(); n != 1 {
			b.Errorf("it has tried %d streams, want 1", n)
		}
	},
	"concurrent calls get their own answers": func(b *balancer) {
		b.serve(mirror)
		s := b.openSDK(tokenOf("shop"))
		ctx := b.use(s)
		var replies []<-chan reply
		for i := range 600 {
			replies = append(replies, b.begin(metadata.AppendToOutgoingContext(ctx, "n", fmt.Sprint(i)), do, ""))
		}
		for i, r := range replies {
			b.want(<-r, fmt.Sprintf("map[n:[%d] reparto-principal:[shop]]", i))
		}
		if n := s.plain.Load(); n != 0 {
			b.Errorf("%d calls were plain ones", n)
		}
	},
	"each call counts once towards a rate": func(b *balancer) {
		b.serve(echo)
		ctx := b.use(b.openSDK(tokenOf("thrice"))) // takes the first of its three tasks
		b.want(b.call(metadata.AppendToOutgoingContext(ctx, "reparto-task-id", "made-as-a-plain-call"), do, "x"), "x")
		b.want(b.call(ctx, do, "x"), "x")
		b.wantError(b.call(ctx, do, "x").err, codes.ResourceExhausted, "RATE_LIMIT")
	},
	"a broken connection repeats no call": func(b *balancer) {
		began, _ := b.hang()
		sockets := make(chan net.Conn, 10)
		s := b.openSDK(tokenOf("shop"), grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			sockets <- socket
			return socket, err
		}))
		done := b.begin(b.use(s), do, "x")
		running := testkit.Receive(b, "it runs", began)
		(<-sockets).Close()
		if err := (<-done).err; status.Code(err) != codes.Unavailable || !errors.Is(err, client.ErrFateUnknown) {
			b.Errorf("got %v, want UNAVAILABLE with ErrFateUnknown", err)
		}
		<-running.Done()
		if len(began) > 0 || s.plain.Load() > 0 {
			b.Errorf("%d further starts, %d plain calls", len(began), s.plain.Load())
		}
	},
	"an option that the stream can't honour": func(b *balancer) {
		began, _ := b.hang()
		ctx := b.use(b.newSDK(tokenOf("shop")))
		for _, o := range []grpc.CallOption{grpc.UseCompressor("gzip"), grpc.PerRPCCredentials(tokenOf("root"))} {
			b.wantError(b.call(ctx, do, "x", o).err, codes.InvalidArgument, "OPTIONS")
		}
		if len(began) > 0 {
			b.Error("a refused call has started")
		}
	},
	"a streaming method": func(b *balancer) {
		b.work(chatServices(repeatMessages).Handlers())
		s := b.openSDK(tokenOf("root"))
		stream, err := s.Conn().NewStream(b.use(s), &streams[0], "/test.Chat/Both")
		b.wantError(err, codes.OK, "")
		b.want(say(stream, "hola"), "hola")
	},
	"a closed client": func(b *balancer) {
		began, _ := b.hang()
		s := b.openSDK(tokenOf("shop"))
		ctx := b.use(s)
		done := b.begin(ctx, do, "x")
		testkit.Receive(b, "it runs", began)
		s.Close()
		b.wantError((<-done).err, codes.Canceled, "CLIENT_CLOSED")
		b.wantError(b.call(ctx, do, "x").err, codes.Canceled, "CLIENT_CLOSED")
		_, err := s.Conn().NewStream(ctx, &streams[0], "/test.A/Both")
		b.wantError(err, codes.Canceled, "CLIENT_CLOSED")
	},
	"options of a task are refused on the wire": func(b *balancer) {
		b.serve(echo)
		outcome := b.sendOnStream(&pb.StreamTask{Function: do, MethodCall: true, MaxAttempts: 3})
		b.want(reply{text: outcome().GetError().GetReason()}, "TASKS")
	},
	"a worker's metadata is filtered on the wire": func(b *balancer) {
		b.withdraw()
		outcome := b.sendOnStream(&pb.StreamTask{Function: do, MethodCall: true})
		w, err := pb.NewWorkerServiceClient(b.conn).Work(b.ctx)
		b.wantError(err, codes.OK, "")
		b.wantError(w.Send(&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{do}}}), codes.OK, "")
		b.answer(w, &pb.TaskResult{ResultMetadata: map[string]string{
			"rpc:a": "1", "rpc-trailer:b": "2", "rpc-trailer:grpc-status": "0", "rpc:A B": "3", "other": "4",
		}})
		b.want(reply{text: fmt.Sprint(outcome().GetMetadata())}, "map[rpc-trailer:b:2 rpc:a:1]")
	},
}

// sendOnStream sends a task on a new SubmitStream, and returns a function that waits for its outcome.
func (b *balancer) sendOnStream(task *pb.StreamTask) (outcome func() *pb.StreamOutcome) {
	stream, err := pb.NewTaskServiceClient(b.conn).SubmitStream(b.ctx)
	b.wantError(err, codes.OK, "")
	b.wantError(stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{task}}), codes.OK, "")
	return func() *pb.StreamOutcome {
		var frame *pb.SubmitStreamResponse
		for len(frame.GetOutcomes()) == 0 {
			frame, err = stream.Recv()
			b.wantError(err, codes.OK, "")
		}
		return frame.Outcomes[0]
	}
}

func TestConn_LargeRequest_IsAPlainCall(t *testing.T) {
	b := startOpen(t, server.Options{})
	b.serve(echo)
	s := b.openSDK(nil)
	ctx := b.use(s)
	for plainCalls, size := range []int{255 << 10, 256 << 10} {
		request := strings.Repeat("x", size)
		b.want(b.call(ctx, do, request), request)
		if n := int(s.plain.Load()); n != plainCalls {
			t.Errorf("%d plain calls after %d bytes, want %d", n, size, plainCalls)
		}
	}
}

func TestConn_ResponseOfGRPCsLargestSize_KeepsTheStream(t *testing.T) {
	b := startOpen(t, server.Options{})
	largest := strings.Repeat("x", 4<<20-5)
	services := &worker.Services{}
	register(services, "test.A", func(context.Context, string) (string, error) { return largest, nil })
	b.work(services.Handlers())
	s := b.openSDK(nil)
	b.want(b.call(b.use(s), do, ""), largest)
	if n := s.plain.Load(); n != 0 {
		t.Errorf("%d calls were plain ones", n)
	}
}
