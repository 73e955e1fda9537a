package proxies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// TestProxy_BalancersKilledAndRolled_RequestsRunOnceAndBreakVisibly sends calls, streams and forwarded requests through
// each shipped configuration. It counts the starts of each request, and compares the bytes of its answer.
func TestProxy_BalancersKilledAndRolled_RequestsRunOnceAndBreakVisibly(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for file, start := range shippedProxies() {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			s := startTraffic(t, start)
			s.awaitBoth()
			if s.proxy.program == "haproxy" {
				s.endStreamsTogether()
				s.wantRefusal(forwardedByHTTP2, "505")
			}
			s.wantStatusOfUnknownMethod()
			s.leave()

			release := make(chan struct{})
			held := s.holdAtBoth(slices.Concat(s.kinds, s.plainKinds), release)
			s.balancers[0].Kill()
			close(release)
			for _, r := range held[0] {
				s.wantBroken(r)
			}
			s.wantWhole(held[1]...)

			s.startBalancer(0)
			s.awaitBoth()
			s.stopUnderLoad(1)
			s.startBalancer(1)
			s.awaitBoth()
			s.stopUnderLoad(0)
			s.wantNoRepeat()
		})
	}
}

// shippedProxies returns a function for each configuration in deploy/, which starts its proxy in front of a fleet.
func shippedProxies() map[string]func(*testing.T, *fleet) *proxy {
	all := map[string]func(*testing.T, *fleet) *proxy{
		"compose-shared.yaml": func(t *testing.T, f *fleet) *proxy {
			return startComposed(t, slices.Concat(composedAt("balancer-a", f.grpc[0], f.web[0]), composedAt("balancer-b", f.grpc[1], f.web[1]))...)
		},
	}
	for program, files := range configurations {
		for s, file := range files {
			all[file] = func(t *testing.T, f *fleet) *proxy {
				text := shipped(t, program, s)
				switch program {
				case "traefik":
					faster := strings.NewReplacer("interval: 2s", "interval: 100ms").Replace
					clients, _ := startTraefik(t, f.grpc[0], f.grpc[1], s, faster)
					return &proxy{program: program, address: clients}
				case "caddy": // the check for durable calls must find no other program
					_, noWeb, _ := strings.Cut(testkit.FreePort(t), ":")
					return runCaddy(t, f.grpc[0], f.grpc[1], strings.ReplaceAll(text, "health_port 8080", "health_port "+noWeb))
				case "nginx":
					return startConfigured(t, program, f.grpc[0], f.grpc[1], text, "fail_timeout=5s", "fail_timeout=2s")
				}
				return startConfigured(t, program, f.grpc[0], f.grpc[1], text)
			}
		}
	}
	return all
}

// traffic sends requests through a proxy to a fleet.
type traffic struct {
	*fleet
	proxy *proxy
	kinds []requestKind // that the proxy takes, and that a rolling restart must not fail
	// plainKinds are calls of gRPC without an SDK. A stopping balancer may refuse them, since Nginx and Caddy don't
	// check its health.
	plainKinds []requestKind
	callers    []*caller // that are open
	addresses  int       // how many callers there have been
	sending    sync.WaitGroup
}

// released lets a handler answer at once.
var released = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func startTraffic(t *testing.T, startProxy func(*testing.T, *fleet) *proxy) *traffic {
	s := &traffic{fleet: startFleet(t)}
	s.proxy = startProxy(t, s.fleet)
	s.plainKinds = []requestKind{plainCall, methodCall}
	switch s.proxy.program {
	case "traefik": // its files have no port for HTTP
		s.kinds = slices.Concat(sdkKinds)
	case "nginx": // without TLS, that port speaks only HTTP/1.1
		s.kinds = slices.Concat(sdkKinds, http1Kinds)
	case "haproxy": // it refuses the other kinds of HTTP/2
		s.kinds = slices.Concat(sdkKinds, http1Kinds, []requestKind{postByHTTP2})
	default:
		s.kinds = slices.Concat(sdkKinds, http1Kinds, http2Kinds)
	}
	t.Cleanup(s.sending.Wait)
	return s
}

// newCaller returns a caller with another address than the last ones.
func (s *traffic) newCaller() *caller {
	s.addresses++
	c := newCaller(s.t, s.proxy, fmt.Sprint("127.0.0.", 10+s.addresses%200))
	s.callers = append(s.callers, c)
	return c
}

// closeCallers ends the streams that the SDKs keep open. A proxy counts them when it chooses a balancer.
func (s *traffic) closeCallers() {
	for _, c := range s.callers {
		c.close()
	}
	s.callers = nil
}

// begin sends a request. It returns once that has started, with its balancer, or with -1 if it has failed before.
func (s *traffic) begin(ctx context.Context, c *caller, kind requestKind, release <-chan struct{}) (*request, int) {
	s.t.Helper()
	r := s.newRequest(kind, release)
	s.sending.Go(func() { r.sendFrom(ctx, c) })
	select {
	case <-r.started:
	case <-r.ended:
	case <-time.After(testkit.Patience):
		s.t.Fatalf("%s has not started", r.id)
	}
	select {
	case <-r.started:
		return r, r.balancer
	default:
		return r, -1
	}
}

// awaitBoth returns when each kind of request reaches both balancers.
func (s *traffic) awaitBoth() {
	s.t.Helper()
	s.closeCallers()
	for _, kind := range slices.Concat(s.kinds, s.plainKinds) {
		reached := map[int]bool{}
		testkit.Eventually(s.t, kind.name+" reaches both balancers", func() bool {
			r, balancer := s.begin(s.t.Context(), s.newCaller(), kind, released)
			testkit.Receive(s.t, "the end of "+r.id, r.ended)
			s.closeCallers()
			reached[balancer] = true
			return reached[0] && reached[1]
		})
	}
}

// holdAtBoth starts requests until each balancer runs one of each kind, and returns them by balancer.
func (s *traffic) holdAtBoth(kinds []requestKind, release <-chan struct{}) (held [2][]*request) {
	s.t.Helper()
	for _, kind := range kinds {
		var reached [2]bool
		testkit.Eventually(s.t, kind.name+" is held at both balancers", func() bool {
			c := s.newCaller()
			first, _ := s.begin(s.t.Context(), c, kind, released) // so that the connection is a kept one
			s.wantWhole(first)
			r, balancer := s.begin(s.t.Context(), c, kind, release)
			if balancer < 0 {
				s.t.Fatalf("%s: %v", r.id, r.err)
			}
			held[balancer], reached[balancer] = append(held[balancer], r), true
			return reached[0] && reached[1]
		})
	}
	return held
}

// endStreamsTogether lets many streams of one client end while the proxy is frozen, so that its buffers are full.
func (s *traffic) endStreamsTogether() {
	c, release := s.newCaller(), make(chan struct{})
	var streams []*request
	for range 50 {
		r, _ := s.begin(s.t.Context(), c, streamedCall, release)
		streams = append(streams, r)
	}
	s.proxy.running.Signal(testkit.SIGSTOP)
	close(release)
	for _, r := range streams {
		testkit.Receive(s.t, "the handler of "+r.id+" returns", r.handled)
	}
	s.proxy.running.Signal(testkit.SIGCONT)
	s.wantWhole(streams...)
}

// wantRefusal checks that the proxy refuses a kind of request with this status.
func (s *traffic) wantRefusal(kind requestKind, code string) {
	r, balancer := s.begin(s.t.Context(), s.newCaller(), kind, released)
	testkit.Receive(s.t, "the end of "+r.id, r.ended)
	if balancer >= 0 || !strings.HasPrefix(fmt.Sprint(r.err), code) {
		s.t.Errorf("%s has reached balancer %d, and ends with %v; want %s", r.id, balancer, r.err, code)
	}
}

// wantStatusOfUnknownMethod checks that an error without a message body, which is only headers, passes the proxy.
func (s *traffic) wantStatusOfUnknownMethod() {
	err := s.newCaller().plain.Invoke(s.t.Context(), "/test.Answers/Unknown", &emptypb.Empty{}, &emptypb.Empty{})
	if got := status.Convert(err); got.Code() != codes.Unimplemented || len(got.Details()) == 0 {
		s.t.Errorf("an unknown method: %v", err)
	}
}

// TestHAProxy_SkipsItsRuleForAnEarlyError_StatusStillArrives removes the rule that HAProxy 2.6 skips now and then.
func TestHAProxy_SkipsItsRuleForAnEarlyError_StatusStillArrives(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "haproxy")
	s := startTraffic(t, func(t *testing.T, f *fleet) *proxy {
		return startProxy(t, "haproxy", f.grpc[0], f.grpc[1], "http-response set-header content-length 0", "#")
	})
	s.awaitBoth()
	s.wantStatusOfUnknownMethod()
}

// leave checks that a handler ends if its caller leaves.
func (s *traffic) leave() {
	for _, kind := range slices.Concat(s.kinds, s.plainKinds) {
		ctx, leave := context.WithCancel(s.t.Context())
		r, _ := s.begin(ctx, s.newCaller(), kind, nil)
		leave()
		testkit.Receive(s.t, "the handler of "+r.id+" notices that its caller has left", r.handled)
	}
	s.closeCallers()
}

// stopUnderLoad stops a balancer while it runs requests of each kind, and while new ones keep coming. None may fail.
func (s *traffic) stopUnderLoad(i int) {
	release := make(chan struct{})
	held := s.holdAtBoth(s.kinds, release)
	loading, stop := context.WithCancel(s.t.Context())
	defer stop()
	callers := slices.Clone(s.callers) // they have connections to both balancers
	var load sync.WaitGroup
	sent := make([][]*request, len(s.kinds))
	for k, kind := range s.kinds {
		load.Go(func() { sent[k] = s.keepSending(loading, callers, kind) })
	}
	s.t.Cleanup(load.Wait)

	s.balancers[i].Signal(syscall.SIGTERM)
	s.balancers[i].WaitLine("msg=stopping")
	for _, kind := range s.kinds { // the held requests keep the drain going
		if !kind.bySDK { // an SDK may wait for the end of the drain
			r, _ := s.begin(s.t.Context(), s.newCaller(), kind, released)
			s.wantWhole(r)
		}
	}
	close(release)
	if code := s.balancers[i].Exit(); code != 0 {
		s.t.Errorf("the balancer exits with code %d", code)
	}
	stop()
	load.Wait()
	s.wantWhole(slices.Concat(held[0], held[1], slices.Concat(sent...))...)
}

// keepSending sends one request after another until loading ends, at most 20 a second.
func (s *traffic) keepSending(loading context.Context, callers []*caller, kind requestKind) (sent []*request) {
	pace := time.NewTicker(50 * time.Millisecond)
	defer pace.Stop()
	for loading.Err() == nil {
		r := s.newRequest(kind, released)
		r.sendFrom(s.t.Context(), callers[len(sent)%len(callers)])
		sent = append(sent, r)
		<-pace.C
	}
	return sent
}

func (s *traffic) wantWhole(requests ...*request) {
	s.t.Helper()
	for _, r := range requests {
		testkit.Receive(s.t, "the end of "+r.id, r.ended)
		if r.err != nil || !bytes.Equal(r.answer, r.want()) {
			s.t.Errorf("%s: got %d of %d bytes, %.20q, %v", r.id, len(r.answer), len(r.want()), r.answer, r.err)
		}
	}
}

// wantBroken checks that a request whose balancer was killed has ended with an error, and with no wrong byte.
func (s *traffic) wantBroken(r *request) {
	s.t.Helper()
	testkit.Receive(s.t, "the end of "+r.id, r.ended)
	if r.err == nil || !bytes.HasPrefix(r.want(), r.answer) {
		s.t.Errorf("%s at a killed balancer: got %d of %d bytes, %v", r.id, len(r.answer), len(r.want()), r.err)
		return
	}
	e, _ := errors.AsType[*client.Error](r.err)
	isBrokenStream := e != nil && e.Reason == "STREAM_BROKEN" && len(r.answer) > 0
	if r.kind.bySDK && !isBrokenStream && !errors.Is(r.err, client.ErrFateUnknown) {
		s.t.Errorf("%s at a killed balancer does not say that it may have run: %v", r.id, r.err)
	}
}

func (s *traffic) wantNoRepeat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		if n := r.starts.Load(); n > 1 {
			s.t.Errorf("%s has started %d times", r.id, n)
		}
	}
	s.t.Logf("%d requests", len(s.requests))
}
