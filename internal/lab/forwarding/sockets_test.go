package forwarding

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/relay"
	"reparto/worker"
)

// socket is one end of a WebSocket. Reparto parses no frames, so the tests send plain bytes.
type socket struct {
	*net.TCPConn
	in *bufio.Reader
}

func (s socket) Read(p []byte) (int, error) { return s.in.Read(p) }

func (s socket) readAll() (string, error) {
	all, err := io.ReadAll(s.in)
	return string(all), err
}

func (s socket) want(t *testing.T, want string) {
	t.Helper()
	readPart(t, &http.Response{Body: s}, want)
}

// accept returns the handler of a server that accepts each handshake with this head, and passes on its end.
func accept(t *testing.T, head string) (http.HandlerFunc, <-chan socket) {
	sockets := make(chan socket, 10)
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "websocket" {
			echo(w, r)
			return
		}
		conn, buffered, _ := http.NewResponseController(w).Hijack()
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\n%s\r\n\r\n%s", head, r.URL.Query().Get("greet"))
		sockets <- socket{conn.(*net.TCPConn), buffered.Reader}
	}, sockets
}

const toWebSocket = "Upgrade: websocket"

// handshake asks for a WebSocket, and sends early in the same write.
func (b *balancer) handshake(path, early string, headers ...string) (socket, *http.Response) {
	b.t.Helper()
	conn, err := new(net.Dialer).DialContext(b.t.Context(), "tcp", b.http)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	lines := append([]string{"GET " + path + " HTTP/1.1", "Host: localhost", "Connection: keep-alive, Upgrade", toWebSocket}, headers...)
	fmt.Fprint(conn, strings.Join(lines, "\r\n"), "\r\n\r\n", early)
	s := socket{conn.(*net.TCPConn), bufio.NewReader(conn)}
	resp, err := http.ReadResponse(s.in, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = conn.Close(); _ = resp.Body.Close() })
	return s, resp
}

// connect returns both ends of a WebSocket.
func (b *balancer) connect(accepted <-chan socket, headers ...string) (caller, atServer socket) {
	b.t.Helper()
	caller, resp := b.handshake("/http/llm/a", "", headers...) //nolint:bodyclose // handshake closes it
	if resp.StatusCode != http.StatusSwitchingProtocols {
		b.t.Fatalf("the handshake gets %+v", read(resp, nil))
	}
	return caller, testkit.Receive(b.t, "the server's end", accepted)
}

// serveSockets starts a server that accepts WebSockets, and its worker with one slot.
func (b *balancer) serveSockets() (<-chan socket, *testkit.Output) {
	handle, accepted := accept(b.t, toWebSocket)
	_, log := b.serve(handle)
	return accepted, log
}

func TestWebSocket_Handshake_PassesOnlyItsOwnHeaders(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.sessions = []string{"cookie:io"}
	handle, accepted := accept(t, "Upgrade: WebSocket\r\nSec-WebSocket-Accept: a\r\nSec-WebSocket-Protocol: chat\r\n"+
		"Set-Cookie: io=1; Path=/\r\nAlt-Svc: clear")
	asked := make(chan string, 1)
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		h := r.Header
		asked <- fmt.Sprint(r.RequestURI, h["Connection"], h["Sec-Websocket-Key"], h["Sec-Websocket-Protocol"], h["Origin"],
			h["Sec-Fetch-Mode"], h["Cookie"])
		handle(w, r)
	})
	caller, resp := b.handshake("/http/llm/a?greet=hello", "early", "Upgrade: h2c", "Sec-WebSocket-Key: k", //nolint:bodyclose // handshake closes it
		"Sec-WebSocket-Protocol: x, chat", "Origin: http://localhost", "Sec-Fetch-Mode: websocket", "Cookie: a=1; reparto~llm~b=2")
	if got, want := <-asked, "/v1/a?greet=hello[Upgrade] [k] [x, chat] [] [] [b=2]"; got != want {
		t.Errorf("the server gets %s; want %s", got, want)
	}
	want := "101 map[Connection:[Upgrade] Sec-Websocket-Accept:[a] Sec-Websocket-Protocol:[chat] " +
		"Set-Cookie:[reparto~llm~io=reparto-" + forward.TagOf("") + "~1; Path=/http/llm] Upgrade:[websocket]]"
	if got := fmt.Sprint(resp.StatusCode, resp.Header); got != want {
		t.Errorf("the caller gets %s; want %s", got, want)
	}
	caller.want(t, "hello")
	(<-accepted).want(t, "early")
}

func TestWebSocket_EitherSideCloses_AllBytesArriveAndTheCallSucceeds(t *testing.T) {
	b := startBalancer(t, server.Options{})
	accepted, log := b.serveSockets()
	large := make([]byte, 3<<20+17)
	_, _ = rand.Read(large)
	for round := range 4 { // the worker has one slot
		from, to := b.connect(accepted)
		if round%2 == 1 {
			from, to = to, from
		}
		go func() {
			_, _ = from.Write(large)
			_ = from.CloseWrite()
		}()
		got, err := to.readAll()
		if err != nil || !bytes.Equal([]byte(got), large) {
			t.Fatalf("round %d: %d of %d bytes have arrived, %v", round, len(got), len(large), err)
		}
		_ = to.Close()
		if rest, err := from.readAll(); rest != "" || err != nil {
			t.Errorf("round %d: the sender reads %q, %v", round, rest, err)
		}
	}
	testkit.Eventually(t, "the calls have succeeded", func() bool { return b.function().GetSucceeded() == 4 })
	if text := log.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, "raise --slots") {
		t.Errorf("the log does not warn once, of the slots:\n%s", text)
	}
}

func TestWebSocket_CallerIsGoneWhileTheServerOnlyWrites_FreesTheSlot(t *testing.T) {
	b := startBalancer(t, server.Options{})
	accepted, _ := b.serveSockets()
	caller, atServer := b.connect(accepted)
	_ = caller.SetLinger(0)
	_ = caller.Close()
	var err error
	for err == nil {
		_, err = atServer.Write(make([]byte, 1000))
	}
	b.do("GET", "/http/llm/a", "").want(t, 200, "GET")
	if f := b.function(); f.GetFailed() > 0 || os.IsTimeout(err) {
		t.Errorf("the function is %v, and the server's write has failed with %v", f, err)
	}
}

func TestWebSocket_ServerIgnoresTheCallersClose_FreesTheSlot(t *testing.T) {
	b := startBalancer(t, server.Options{})
	accepted, _ := b.serveSockets()
	caller, _ := b.connect(accepted)
	_ = caller.Close()
	b.do("GET", "/http/llm/a", "").want(t, 200, "GET")
}

func TestWebSocket_ServerRefuses_CallerGetsThatAnswer(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Sec-WebSocket-Version", "13")
		http.Error(w, "too old", http.StatusUpgradeRequired)
	})
	got := b.do("GET", "/http/llm/a", "", "Connection: Upgrade", toWebSocket)
	got.want(t, 426, "too old")
	if got.header.Get("Sec-WebSocket-Version") != "13" {
		t.Error(got.header)
	}
}

func TestWebSocket_ServerSwitchesToAnotherProtocol_IsRefused(t *testing.T) {
	b := startBalancer(t, server.Options{})
	handle, _ := accept(t, "Upgrade: h2c")
	b.serve(handle)
	b.do("GET", "/http/llm/a", "", "Connection: Upgrade", toWebSocket).want(t, 502, "handshake")
	b.do("GET", "/http/llm/a", "", "Connection: Upgrade", "Upgrade: h2c").want(t, 200, "GET")
}

func TestWebSocket_WorkerSendsNoValidHead_CallerGetsNoneOfItsBytes(t *testing.T) {
	for name, frame := range map[string]struct {
		kind relay.Kind
		data string
	}{
		"data first":     {relay.Data, "HTTP/1.1 200 OK\r\n\r\n"},
		"another status": {relay.Head, `{"status":200}`},
		"only its end":   {relay.End, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBalancer(t, server.Options{})
			b.offerAsServer(func(ctx context.Context, _ worker.Task) ([]byte, error) {
				return nil, ctx.Value(relay.OpenerKey{}).(relay.Opener)(func(_ context.Context, c *relay.Conn) {
					_ = c.Send(frame.kind, []byte(frame.data))
				})
			})
			b.do("GET", "/http/llm/a", "", "Connection: Upgrade", toWebSocket).want(t, 502, "STREAM_BROKEN")
		})
	}
}

func TestWebSocket_CallerLosesItsRight_IsClosed(t *testing.T) {
	file, _ := writeAuth(t)
	b := startBalancer(t, server.Options{Auth: file})
	b.workerToken = "gpu"
	accepted, _ := b.serveSockets()
	b.do("GET", "/http/llm/a", "", "Connection: Upgrade", toWebSocket).want(t, 401, "NO_CREDENTIALS")
	caller, atServer := b.connect(accepted, "Authorization: Bearer shop")
	rights, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file+".new", bytes.ReplaceAll(rights, []byte("submit: [/http/llm]"), []byte("submit: [sum]")), 0o600)
	}
	if err = cmp.Or(err, os.Rename(file+".new", file)); err != nil {
		t.Fatal(err)
	}
	wantClosed(t, caller, atServer)
}

func wantClosed(t *testing.T, ends ...socket) {
	t.Helper()
	for _, end := range ends {
		if _, err := end.readAll(); os.IsTimeout(err) {
			t.Error("the socket stays open")
		}
	}
}

func TestWebSocket_TimeLimit_IsTheCallersOrElseTheLongest(t *testing.T) {
	b := startBalancer(t, server.Options{})
	left := make(chan time.Duration, 1)
	stop := b.offerAsServer(func(ctx context.Context, _ worker.Task) ([]byte, error) {
		deadline, _ := ctx.Deadline()
		left <- time.Until(deadline)
		return nil, nil
	})
	b.do("GET", "/http/llm/a", "", "Connection: Upgrade", toWebSocket)
	if got := <-left; got <= time.Hour {
		t.Errorf("a socket may last for %v", got)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	accepted, _ := b.serveSockets()
	caller, atServer := b.connect(accepted, "Reparto-Timeout: 2s")
	wantClosed(t, caller, atServer)
}

func TestWebSocket_BalancerOrWorkerStops_ClosesAndLeavesNoTask(t *testing.T) {
	for _, stopping := range []string{"balancer", "worker"} {
		t.Run(stopping, func(t *testing.T) {
			t.Parallel()
			b := startBalancer(t, server.Options{DrainTimeout: 4 * time.Second})
			handle, accepted := accept(t, toWebSocket)
			log, stop := b.runWorker(b.conn, startServer(t, "127.0.0.1:0", handle).URL+"/v1", worker.Options{Slots: 2})
			log.WaitFor(t, "registered")
			caller, atServer := b.connect(accepted)
			if stopping == "balancer" {
				stop = b.stop
			}
			if err := stop(); err != nil {
				t.Errorf("the stop has failed: %v", err)
			}
			wantClosed(t, caller, atServer)
		})
	}
}
