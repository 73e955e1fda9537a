package server

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/account"
	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// allPorts is a balancer with all its ports, and with a small memory account.
type allPorts struct {
	*testing.T
	*linked
	ctx context.Context // has the token
	tls *tls.Config     // nil without TLS
}

// withAllPorts runs a test on an open balancer, and on one with TLS and an auth file.
func withAllPorts(t *testing.T, test func(*allPorts)) {
	for _, mode := range []string{"open", "secured"} {
		t.Run(mode, func(t *testing.T) {
			o := Options{HTTP: HTTP{Address: "127.0.0.1:0"}}
			o.Dispatch.Balance.MaxMemory, o.Legacy.ClientAddress = 1<<20, "127.0.0.1:0"
			p := &allPorts{T: t, ctx: metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer secret")}
			if mode == "secured" {
				p.secure(&o)
			}
			p.linked = serve(t, o)
			test(p)
		})
	}
}

func (p *allPorts) secure(o *Options) {
	dir, ca := p.TempDir(), securetest.NewCA("test")
	cert, key := ca.Issue(securetest.Leaf{}).Write(dir, "server")
	material, err := secure.Open(p.Context(), secure.Options{Cert: cert, Key: key}, nil)
	p.must(err)
	principals := fmt.Appendf(nil, "principals: [{name: text}, {name: ops, tokens: ['sha256:%x'], submit: ['*'], administer: true}]",
		sha256.Sum256([]byte("secret")))
	o.TLS, o.HTTP.TLS, o.Auth = material, true, securetest.Write(dir, "auth.yaml", principals)
	p.tls = &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"}
}

func (p *allPorts) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// dialGRPC returns a connection of its own.
func (p *allPorts) dialGRPC() *grpc.ClientConn {
	if p.tls == nil {
		return testkit.Dial(p.T, p.s.Addr().String())
	}
	return testkit.Dial(p.T, p.s.Addr().String(), grpc.WithTransportCredentials(credentials.NewTLS(p.tls)))
}

// dialTCP returns a connection that stays open until the test ends.
func (p *allPorts) dialTCP(address net.Addr) net.Conn {
	conn, err := net.Dial("tcp", address.String())
	p.must(err)
	p.Cleanup(func() { _ = conn.Close() })
	p.must(conn.SetDeadline(time.Now().Add(testkit.Patience)))
	return conn
}

// dialHTTP1 returns a connection on which the test writes requests itself.
func (p *allPorts) dialHTTP1() net.Conn {
	conn := p.dialTCP(p.s.HTTPAddr())
	if p.tls == nil {
		return conn
	}
	return tls.Client(conn, p.tls)
}

// request sends a request on a connection of its own, which stays open until the test ends.
func (p *allPorts) request(version int, route string, header http.Header) (code int, _ error) {
	way := &http.Transport{TLSClientConfig: p.tls.Clone(), Protocols: new(http.Protocols)}
	way.Protocols.SetHTTP1(version == 1)
	way.Protocols.SetHTTP2(version == 2)
	way.Protocols.SetUnencryptedHTTP2(version == 2)
	p.Cleanup(way.CloseIdleConnections)
	site := "http://" + p.s.HTTPAddr().String()
	if p.tls != nil {
		site = "https://" + p.s.HTTPAddr().String()
	}
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(p.ctx, method, site+path, nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Authorization", "Bearer secret")
	for name, values := range header {
		req.Header[name] = values
	}
	resp, err := way.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

func (p *allPorts) wantStatus(want, version int, route string, header http.Header) {
	p.Helper()
	if code, err := p.request(version, route, header); code != want || err != nil {
		p.Fatalf("%s by HTTP/%d: %d, %v; want %d", route, version, code, err, want)
	}
}

func (p *allPorts) waitByGRPC(conn *grpc.ClientConn) error {
	_, err := pb.NewTaskServiceClient(conn).WaitTask(p.ctx, &pb.WaitTaskRequest{TaskId: "t", Timeout: durationpb.New(5 * time.Minute)})
	return err
}

const waitByHTTP = "GET /v1/tasks/t?wait=5m"

// fill makes a call wait by each protocol, and then takes the rest of the account. finish cancels the task that these
// calls wait for, and checks that each gets its answer.
func (p *allPorts) fill() (finish func()) {
	_, err := pb.NewTaskServiceClient(p.dialGRPC()).Enqueue(p.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", TaskId: "t"}}})
	p.must(err)
	var waiting sync.WaitGroup
	p.Cleanup(waiting.Wait)
	conn := p.dialGRPC()
	waiting.Go(func() {
		if err := p.waitByGRPC(conn); err != nil {
			p.Errorf("the accepted call by gRPC: %v", err)
		}
	})
	for _, version := range []int{1, 2} {
		waiting.Go(func() {
			if code, err := p.request(version, waitByHTTP, nil); code != http.StatusOK {
				p.Errorf("the accepted call by HTTP/%d: %d, %v", version, code, err)
			}
		})
	}
	testkit.Eventually(p.T, "three calls wait", func() bool { return p.s.Memory()[account.Calls] >= 3*14<<10 })
	rest := p.s.dispatch.Account().Open(account.Calls, "")
	rest.Overdraw(1 << 30)
	return func() {
		_, err := pb.NewTaskServiceClient(p.dialGRPC()).CancelTask(p.ctx, &pb.CancelTaskRequest{TaskId: "t"})
		p.must(err)
		waiting.Wait()
	}
}

// lingerers are callers that keep a connection, but have no accepted call.
var lingerers = map[string]func(*allPorts){
	"refused by HTTP1": func(p *allPorts) { p.wantStatus(http.StatusTooManyRequests, 1, waitByHTTP, nil) },
	"refused by HTTP2": func(p *allPorts) { p.wantStatus(http.StatusTooManyRequests, 2, waitByHTTP, nil) },
	"refused by gRPC": func(p *allPorts) {
		if err := p.waitByGRPC(p.dialGRPC()); status.Code(err) != codes.ResourceExhausted {
			p.Fatalf("want a refusal, got %v", err)
		}
	},
	"body never ends": func(p *allPorts) {
		conn := p.dialHTTP1()
		_, err := io.WriteString(conn, "POST /v1/functions/f HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer secret\r\n"+
			"Expect: 100-continue\r\nContent-Length: 9\r\n\r\n")
		p.must(err)
		_, err = conn.Read(make([]byte, 1))
		p.must(err)
	},
	"silent at HTTP": func(p *allPorts) { p.dialTCP(p.s.HTTPAddr()) },
	"silent at gRPC": func(p *allPorts) { p.dialTCP(p.s.Addr()) },
	"silent at text": func(p *allPorts) { p.dialTCP(p.s.Legacy().ClientAddr()) },
}

func TestFullBalancer_CallersKeepTheirConnections_AnswersHealthAndOperator(t *testing.T) {
	const fit, callers = 128, 200 // the reserve of a small account has room for 128 connections, and a port as many spare
	for name, linger := range lingerers {
		t.Run(name, func(t *testing.T) {
			withAllPorts(t, func(p *allPorts) {
				finish := p.fill()
				for range callers {
					linger(p)
				}
				connections := func() int { return p.s.Memory()[account.Connections] / (32 << 10) }
				testkit.Eventually(p.T, "the connections use their reserve", func() bool { return connections() >= fit })

				for _, route := range []string{"GET /healthz", "GET /readyz", "GET /metrics", "GET /console/workers"} {
					p.wantStatus(http.StatusOK, 1, route, nil)
					p.wantStatus(http.StatusOK, 2, route, nil)
				}
				_, err := healthpb.NewHealthClient(p.dialGRPC()).Check(p.Context(), &healthpb.HealthCheckRequest{})
				p.must(err)
				_, err = pb.NewAdminServiceClient(p.dialGRPC()).ListWorkers(p.ctx, &pb.ListWorkersRequest{})
				p.must(err)
				if got := connections(); got > fit+20 {
					p.Errorf("%d connections are open; want about %d", got, fit)
				}
				finish()
			})
		})
	}
}

func TestStop_ConnectionIgnoresTheRequestToLeave_EndsWithoutAnError(t *testing.T) {
	withAllPorts(t, func(p *allPorts) {
		silent := p.dialTCP(p.s.Addr())
		if p.tls != nil {
			config := p.tls.Clone()
			config.NextProtos = []string{http2.NextProtoTLS}
			silent = tls.Client(silent, config)
		}
		_, err := io.WriteString(silent, http2.ClientPreface)
		p.must(err)
		frames := http2.NewFramer(silent, silent)
		p.must(frames.WriteSettings())
		for acknowledged := false; !acknowledged; {
			frame, err := frames.ReadFrame()
			p.must(err)
			acknowledged = frame.Header().Flags.Has(http2.FlagSettingsAck)
		}
		p.must(p.stop())
	})
}

func TestHostCheck_ConnectionMayBeEvicted_StillApplies(t *testing.T) {
	withAllPorts(t, func(p *allPorts) {
		conn := p.dialHTTP1()
		_, err := io.WriteString(conn, "GET /v1/tasks HTTP/1.1\r\nHost: printer\r\nConnection: close\r\n\r\n")
		p.must(err)
		answer, _ := io.ReadAll(conn)
		if hasAuth := p.tls != nil; strings.Contains(string(answer), "HOST_NOT_ALLOWED") == hasAuth {
			p.Errorf("got %s", answer)
		}
	})
}
