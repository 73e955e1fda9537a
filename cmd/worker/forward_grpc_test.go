package main

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/grpc/status"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

const testService = "grpc.testing.TestService"

// replica is a gRPC server. Its answers have its name and the caller's token.
type replica struct {
	testpb.UnimplementedTestServiceServer
	*grpc.Server
	name, url string
	health    *health.Server
}

func (r *replica) answer(ctx context.Context) string {
	return strings.Join(append([]string{r.name}, metadata.ValueFromIncomingContext(ctx, "authorization")...), " ")
}

func (r *replica) UnaryCall(ctx context.Context, in *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	switch {
	case in.GetFillServerId():
		go r.Stop()
		<-ctx.Done()
	case in.GetResponseStatus() != nil:
		return nil, status.Error(codes.Code(in.GetResponseStatus().GetCode()), in.GetResponseStatus().GetMessage())
	}
	return &testpb.SimpleResponse{Hostname: r.answer(ctx)}, nil
}

func (r *replica) FullDuplexCall(stream testpb.TestService_FullDuplexCallServer) error {
	answer := &testpb.StreamingOutputCallResponse{Payload: &testpb.Payload{Body: []byte(r.answer(stream.Context()))}}
	for {
		if _, err := stream.Recv(); err != nil {
			return nil
		}
		if err := stream.Send(answer); err != nil {
			return err
		}
	}
}

func newReplica(name string, o ...grpc.ServerOption) *replica {
	r := &replica{Server: grpc.NewServer(o...), name: name, health: health.NewServer()}
	testpb.RegisterTestServiceServer(r, r)
	return r
}

func (r *replica) withReflection() *replica {
	reflection.RegisterV1(r)
	return r
}

func (r *replica) withHealth() *replica {
	healthpb.RegisterHealthServer(r, r.health)
	return r
}

// listen serves at HOST:PORT or at the path of a socket.
func (r *replica) listen(t *testing.T, address string) *replica {
	t.Helper()
	network, prefix := "tcp", "grpc://"
	if filepath.IsAbs(address) {
		network, prefix = "unix", "grpc://unix:"
	}
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	r.url = prefix + listener.Addr().String()
	go func() { _ = r.Serve(listener) }()
	t.Cleanup(r.Stop)
	return r
}

func (r *replica) start(t *testing.T) *replica { return r.listen(t, "127.0.0.1:0") }

// attach starts a worker, and returns when it is registered.
func (b *balancer) attach(t *testing.T, server string, args ...string) *program {
	t.Helper()
	p := start(t, append(args, "-b", b.address, "--forward", server)...)
	p.awaitLog(t, "msg=registered", 1)
	return p
}

func (p *program) awaitLog(t *testing.T, text string, times int) {
	t.Helper()
	testkit.Eventually(t, "the log has "+text, func() bool { return strings.Count(p.stderr.String(), text) >= times })
}

func (b *balancer) stub(t *testing.T) testpb.TestServiceClient {
	return testpb.NewTestServiceClient(testkit.Dial(t, b.address))
}

// turn sends a message, and returns the answer.
func turn(stream testpb.TestService_FullDuplexCallClient) (string, error) {
	_ = stream.Send(&testpb.StreamingOutputCallRequest{}) // Recv returns the error
	resp, err := stream.Recv()
	return string(resp.GetPayload().GetBody()), err
}

// open returns a stream that has reached a server.
func open(ctx context.Context, t *testing.T, stub testpb.TestServiceClient) (testpb.TestService_FullDuplexCallClient, string) {
	t.Helper()
	stream, err := stub.FullDuplexCall(ctx)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := turn(stream)
	if err != nil {
		t.Fatal(err)
	}
	return stream, answer
}

// answers returns the different answers to some unary calls and streams, sorted and separated by commas.
func answers(ctx context.Context, t *testing.T, stub testpb.TestServiceClient) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	var all []string
	for range 6 {
		resp, err := stub.UnaryCall(ctx, &testpb.SimpleRequest{})
		if err != nil {
			t.Fatal(err)
		}
		_, streamed := open(ctx, t, stub)
		all = append(all, resp.GetHostname(), streamed)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ",")
}

func TestForwardGRPC_EachWayToFindServices_ServesThem(t *testing.T) {
	const route, unary = "/" + testService + "/", "/" + testService + "/UnaryCall"
	old := newReplica("a")
	grpc_reflection_v1alpha.RegisterServerReflectionServer(old, reflection.NewServer(reflection.ServerOptions{Services: old}))
	socket := filepath.Join(testkit.SocketDir(t), "grpc.sock")
	for name, c := range map[string]struct {
		server    string
		reflected bool
	}{
		"v1":                   {newReplica("a").withReflection().start(t).url, true},
		"v1alpha":              {old.start(t).url, true},
		"socket":               {newReplica("a").withReflection().listen(t, socket).url, true},
		"names":                {testService + "=" + newReplica("a").start(t).url, false},
		"names and reflection": {testService + "=" + newReplica("a").withReflection().start(t).url, true},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBalancer(t, "127.0.0.1:0")
			b.attach(t, c.server)
			w := b.workers(t)[0]
			if w.GetSlots() != 512 || !slices.Contains(w.GetFunctions(), route) ||
				slices.Contains(w.GetFunctions(), unary) != c.reflected {
				t.Errorf("the worker is %v", w)
			}
			if got := answers(t.Context(), t, b.stub(t)); got != "a" {
				t.Errorf("the answers are %q", got)
			}
		})
	}
}

func TestForwardGRPC_Tokens_ServerGetsThatOfTheFileOrElseTheCallers(t *testing.T) {
	demandToken := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if metadata.ValueFromIncomingContext(ctx, "authorization") == nil {
			return nil, status.Error(codes.Unauthenticated, "no token")
		}
		return next(ctx, req)
	}
	r := newReplica("a", grpc.UnaryInterceptor(demandToken)).withReflection().withHealth().start(t)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{"a Bearer caller": nil, "a Bearer file": {"--forward-token-file", file}} {
		b := startBalancer(t, "127.0.0.1:0")
		b.attach(t, r.url, args...)
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer caller")
		if got := answers(ctx, t, b.stub(t)); got != want {
			t.Errorf("the answers are %q; want %q", got, want)
		}
	}
}

func TestForwardGRPC_NotServing_GetsNoCallsButKeepsItsStreams(t *testing.T) {
	for _, service := range []string{"", testService} {
		t.Run("service "+service, func(t *testing.T) {
			t.Parallel()
			b, sick := startBalancer(t, "127.0.0.1:0"), newReplica("sick").withReflection().withHealth().start(t)
			sick.health.SetServingStatus(service, healthpb.HealthCheckResponse_SERVING)
			p, stub := b.attach(t, sick.url, "--forward-health", service), b.stub(t)
			stream, _ := open(t.Context(), t, stub)
			well := b.attach(t, newReplica("well").withReflection().start(t).url)

			sick.health.SetServingStatus(service, healthpb.HealthCheckResponse_NOT_SERVING)
			p.awaitLog(t, "NOT_SERVING", 1)
			if got := answers(t.Context(), t, stub); got != "well" {
				t.Errorf("the answers are %q", got)
			}
			if got, err := turn(stream); got != "sick" {
				t.Errorf("the open stream gets %q, %v", got, err)
			}
			well.stop()
			sick.health.SetServingStatus(service, healthpb.HealthCheckResponse_SERVING)
			if got := answers(t.Context(), t, stub); got != "sick" {
				t.Errorf("the answers are %q", got)
			}
			_ = stream.CloseSend() // it never fails
		})
	}
}

func TestForwardGRPC_ServerStartsLateAndRestarts_CallsWaitAndErrorsOmitItsAddress(t *testing.T) {
	t.Parallel()
	b, address := startBalancer(t, "127.0.0.1:0"), testkit.FreePort(t)
	p, stub := start(t, "-b", b.address, "--forward", "grpc://"+address), b.stub(t)
	p.awaitLog(t, "not ready", 1)
	newReplica("first").withReflection().listen(t, address)
	p.awaitLog(t, "msg=registered", 1)
	own := &testpb.EchoStatus{Code: int32(codes.Unavailable), Message: "the server's own text"}
	_, err := stub.UnaryCall(t.Context(), &testpb.SimpleRequest{ResponseStatus: own})
	if s := status.Convert(err); s.Code() != codes.Unavailable || s.Message() != own.GetMessage() {
		t.Errorf("the server's status arrives as %v", err)
	}

	stream, _ := open(t.Context(), t, stub)
	_, unaryErr := stub.UnaryCall(t.Context(), &testpb.SimpleRequest{FillServerId: true}) // it stops the server
	_, streamErr := stream.Recv()
	for _, err := range []error{unaryErr, streamErr} {
		if s := status.Convert(err); s.Code() != codes.Unavailable || !strings.HasSuffix(s.Message(), "sent no status") {
			t.Errorf("a call that the server has dropped gets %v", err)
		}
	}
	waiting := make(chan string, 1)
	go func() {
		resp, err := stub.UnaryCall(t.Context(), &testpb.SimpleRequest{})
		waiting <- resp.GetHostname() + status.Convert(err).Message()
	}()
	p.awaitLog(t, "not ready", 2)
	newReplica("second").listen(t, address)
	if got := testkit.Receive(t, "the answer", waiting); got != "second" {
		t.Errorf("a call during the restart gets %q", got)
	}
}

func TestForwardGRPC_StopWithAnEndlessStream_EndsItAndExitsCleanly(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	p := b.attach(t, newReplica("a").withReflection().start(t).url, "--drain-timeout", "100ms")
	stream, _ := open(t.Context(), t, b.stub(t))
	if code := p.stop(); code != cli.OK {
		t.Errorf("the worker has ended with %d", code)
	}
	if _, err := stream.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the stream ends with %v", err)
	}
}

func TestForwardGRPC_ServerDoesNotFit_ExitsWithTheCure(t *testing.T) {
	hostOf := func(url string) string { return url[strings.Index(url, "://")+3:] }
	web, secureWeb := httptest.NewServer(http.NotFoundHandler()), httptest.NewUnstartedServer(http.NotFoundHandler())
	defer web.Close()
	secureWeb.Config.ErrorLog = log.New(io.Discard, "", 0)
	secureWeb.StartTLS()
	defer secureWeb.Close()
	security := credentials.NewTLS(&tls.Config{Certificates: secureWeb.TLS.Certificates})
	secure := hostOf(newReplica("a", grpc.Creds(security)).start(t).url)
	bare, reflecting := newReplica("a").start(t).url, newReplica("a").withReflection().start(t).url
	for args, want := range map[string]string{
		"grpc://" + hostOf(web.URL):            "speaks no gRPC: give its port for gRPC, or NAME=http://",
		"grpcs://" + hostOf(secureWeb.URL):     "must offer HTTP/2",
		"grpc://" + secure:                     "give grpcs:// in place of grpc://",
		"grpcs://" + hostOf(bare):              "give grpc:// in place of grpcs://",
		"grpcs://" + secure:                    "SSL_CERT_FILE",
		bare:                                   "name the services, as in --forward shop.Cart,shop.Pay=" + bare,
		"grpc.testing.TestServic=" + bare:      "has no service grpc.testing.TestServic: give the package",
		"TestService=" + reflecting:            "Give some of these: " + testService,
		reflecting + " --forward-health a.Bad": "remove --forward-health",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		var stderr testkit.Output
		all := strings.Fields("-b " + testkit.FreePort(t) + " --forward " + args)
		code := run(ctx, all, strings.NewReader(""), io.Discard, &stderr)
		cancel()
		if code != 1 || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s ended with %d: %s", args, code, &stderr)
		}
	}
}

func TestForwardGRPC_WrongFlags_AreWrongUsage(t *testing.T) {
	const local = "grpc://localhost:1"
	for args, want := range map[string]string{
		"grpc://localhost":                              "the port is missing",
		"grpc://localhost:99999":                        "invalid port",
		"grpc://":                                       "invalid URL",
		"grpc+unix:///run/app.sock":                     "grpc://unix:/run/app.sock",
		"grpc:///run/app.sock":                          "unix: is missing",
		"grpc://unix:":                                  "path of the socket is missing",
		"unix:/run/app.sock":                            "grpc://unix:/run/app.sock",
		"grpc://me:secret@localhost:1":                  "--forward-token-file",
		local + "/shop.Cart":                            "SERVICE=grpc://",
		local + "," + local:                             "two URLs",
		"=" + local:                                     "the list of services before = is empty",
		local + ",localhost:2":                          "two hosts",
		"shop.Cart/Add=" + local:                        "without a method",
		"shop.Cart,=" + local:                           "invalid service",
		"grpc.health.v1.Health=" + local:                "remove that name",
		local + " --forward-keep-alive":                 "is for HTTP servers",
		local + " --forward-health /health":             "name of a gRPC service",
		local + " --prefetch 1":                         "excludes --prefetch",
		"grpc://server.test:1 --forward-token-file key": "give a URL with grpcs",
	} {
		var stderr strings.Builder
		code := run(t.Context(), strings.Fields("--forward "+args), strings.NewReader(""), io.Discard, &stderr)
		if code != cli.Usage || !strings.Contains(stderr.String(), want) || strings.Contains(stderr.String(), "secret") {
			t.Errorf("%s ended with %d: %s", args, code, &stderr)
		}
	}
}
