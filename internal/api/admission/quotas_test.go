package admission

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestRate_NotRecovered_IsRememberedAmongManyAddresses: calls from many other addresses
// must not reset an address's rate.
func TestRate_NotRecovered_IsRememberedAmongManyAddresses(t *testing.T) {
	a := New(Options{Address: Limits{TasksPerSecond: 0.001, Burst: 1}})
	call := func(n int) *Caller {
		t.Helper()
		remote := net.TCPAddr{IP: net.IPv4(10, byte(n>>16), byte(n>>8), byte(n)), Port: 1}
		_, c, err := a.Admit(t.Context(), Request{Remote: remote.String()})
		if err != nil {
			t.Fatal(err)
		}
		c.Leave()
		return c
	}
	if n, err := call(1).Take(time.Now(), 1); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	for n := range 3 * manyQuotas {
		call(2 + n)
	}
	if n, _ := call(1).Take(time.Now(), 1); n != 0 {
		t.Error("its rate was forgotten")
	}
	if n := len(a.quotas.by); n > 2*manyQuotas {
		t.Errorf("%d quotas are kept of peers that have nothing open and brought nothing", n)
	}
}

// TestDefaultLimits_OneAddress_HoldAtTheEdge: the last connection and stream within the
// defaults are admitted, and the next are refused. The defaults suffice for 5,000 workers
// that all reconnect at once.
func TestDefaultLimits_OneAddress_HoldAtTheEdge(t *testing.T) {
	if DefaultConnections < 2*5000 || DefaultStreams < 2*5000 {
		t.Errorf("%d connections and %d streams", DefaultConnections, DefaultStreams)
	}
	from := func(port int) string { return (&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: port}).String() }
	a := New(Options{Address: Limits{Connections: DefaultConnections, Streams: DefaultStreams}})
	for n := range DefaultStreams + 1 {
		_, _, err := a.Admit(t.Context(), Request{Remote: from(1 + n%60000), Stream: true})
		if refused := err != nil; refused != (n == DefaultStreams) {
			t.Fatalf("stream %d: %v", n+1, err)
		}
	}
	l := &crowdedListener{most: DefaultConnections + 1}
	limited, accepted := LimitAddresses(l, DefaultConnections, slog.New(slog.DiscardHandler)), 0
	for ; ; accepted++ {
		if _, err := limited.Accept(); err != nil {
			break
		}
	}
	if accepted != DefaultConnections || l.closed != 1 {
		t.Errorf("%d connections were accepted and %d closed, want %d and 1", accepted, l.closed, DefaultConnections)
	}
}

// crowdedListener accepts connections from one address and then reports net.ErrClosed.
type crowdedListener struct {
	net.Listener
	came, most, closed int
}

func (l *crowdedListener) Accept() (net.Conn, error) {
	if l.came == l.most {
		return nil, net.ErrClosed
	}
	l.came++
	return crowdedConn{l: l}, nil
}

type crowdedConn struct {
	net.Conn
	l *crowdedListener
}

func (crowdedConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1} }
func (c crowdedConn) Close() error       { c.l.closed++; return nil }

// TestLimitAddresses_OverLimit_ClosesConnection: a connection above the limit is closed; a new one is
// accepted after another has closed.
func TestLimitAddresses_OverLimit_ClosesConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	limited := LimitAddresses(l, 1, slog.New(slog.NewTextHandler(&log, nil)))
	accepted := make(chan net.Conn)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := limited.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	})
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		return conn
	}
	dial()
	one := <-accepted
	if n, err := dial().Read(make([]byte, 1)); n != 0 || err == nil {
		t.Fatalf("a connection too many reads %d bytes, %v", n, err)
	}
	_ = one.Close()
	_ = one.Close() // closing twice must not count twice
	dial()
	_ = (<-accepted).Close()
	_ = limited.Close()
	serving.Wait()
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "remote=127.0.0.1 limit=1") {
		t.Errorf("it logged %q, want one refusal", got)
	}
}

// TestQuotas_WithoutCalls_AreForgotten: a caller without open calls uses no memory.
func TestQuotas_WithoutCalls_AreForgotten(t *testing.T) {
	a := New(Options{Address: Limits{Streams: 1}})
	stream := Request{Remote: "127.0.0.1:1", Stream: true}
	_, c, err := a.Admit(t.Context(), stream)
	if err != nil || len(a.quotas.by) != 1 {
		t.Fatal(err, len(a.quotas.by))
	}
	if _, none, err := a.Admit(t.Context(), Request{Remote: stream.Remote}); none != nil || err != nil {
		t.Errorf("a call that is no stream counts: %v, %v", none, err)
	}
	c.Leave()
	if n := len(a.quotas.by); n != 0 {
		t.Errorf("%d quotas are left", n)
	}
}
