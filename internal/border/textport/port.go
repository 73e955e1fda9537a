package textport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"reparto/internal/host/listen"
)

// port accepts connections at one address and keeps track of the open ones. A nil port
// is off.
type port struct {
	l         net.Listener
	log       *slog.Logger
	name      string // "clients" or "workers"
	max       int
	tls       *tls.Config // nil: no TLS
	handshake time.Duration
	keepAlive net.KeepAliveConfig
	// closed is closed with the port. It ends the pause after an error of Accept.
	closed chan struct{}
	once   sync.Once

	mu       sync.Mutex
	draining bool
	open     map[*reader]struct{} // the readers that drain stops
	count    int

	fullLog rate.Sometimes // for refused connections
	peerLog rate.Sometimes // see mayWarn
}

// openPort binds address for name ("clients" or "workers"). It returns nil if address is
// empty. The system's maximum length applies to the queue of connections that are not
// accepted yet, so that many may arrive at once.
func openPort(o Options, address, name string) (*port, error) {
	if address == "" {
		return nil, nil
	}
	l, err := listen.Open(address)
	if err != nil {
		return nil, fmt.Errorf("text protocol: listen for %s on %s: %w", name, address, err)
	}
	return &port{
		l: l, log: o.Log, name: name, max: o.MaxConnections, tls: o.TLS, handshake: o.HandshakeTimeout,
		keepAlive: net.KeepAliveConfig{Enable: o.KeepAlive > 0, Idle: o.KeepAlive, Interval: o.KeepAlive, Count: 3},
		closed:    make(chan struct{}), open: make(map[*reader]struct{}),
		fullLog: rate.Sometimes{Interval: 10 * time.Second}, peerLog: rate.Sometimes{Interval: time.Second},
	}, nil
}

func (p *port) addr() net.Addr {
	if p == nil {
		return nil
	}
	return p.l.Addr()
}

func (p *port) close() (err error) {
	if p != nil {
		p.once.Do(func() { close(p.closed); err = p.l.Close() })
	}
	return err
}

// serve accepts connections in a goroutine of wg until the port is closed, and runs
// handle for each in a goroutine of its own. A TLS handshake comes first; it is aborted
// when ctx ends.
func (p *port) serve(ctx context.Context, wg *sync.WaitGroup, open *atomic.Int64, refused *atomic.Uint64, handle func(net.Conn)) {
	if p == nil {
		return
	}
	p.log.Info("listening for "+p.name, "address", p.l.Addr().String())
	wg.Go(func() {
		for {
			conn, ok := p.accept()
			if !ok {
				return
			}
			if !p.enter() {
				refused.Add(1)
				_ = conn.Close()
				continue
			}
			open.Add(1)
			wg.Go(func() {
				defer open.Add(-1)
				defer p.exit()
				defer func() { _ = conn.Close() }()
				if conn, ok := p.secure(ctx, conn); ok {
					handle(conn)
				}
			})
		}
	})
}

// keepsAlive is a TCP connection, or a wrapper that embeds one.
type keepsAlive interface {
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// accept waits for the next connection; ok is false once the port is closed. It logs
// any other error and tries again after a pause that grows to a second. Such errors are
// temporary: usually there is no free file descriptor.
func (p *port) accept() (conn net.Conn, ok bool) {
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		conn, err := p.l.Accept()
		if err == nil {
			if tcp, ok := conn.(keepsAlive); ok {
				_ = tcp.SetKeepAliveConfig(p.keepAlive) // fails only if the peer has disconnected
			}
			return conn, true
		}
		if errors.Is(err, net.ErrClosed) {
			return nil, false
		}
		p.log.Error("can't accept "+p.name, "error", err, "again_in", pause)
		select {
		case <-p.closed:
			return nil, false
		case <-time.After(pause):
		}
	}
}

// enter counts a new connection. It returns false if the connection must be refused.
func (p *port) enter() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count < p.max {
		p.count++
		return true
	}
	p.fullLog.Do(func() {
		p.log.Warn("too many connections; refusing more until one leaves", "port", p.name, "connections", p.max)
	})
	return false
}

func (p *port) exit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count--
}

// watch registers r to be stopped by drain. Call unwatch when r no longer needs to be
// stopped.
func (p *port) watch(r *reader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[r] = struct{}{}
	if p.draining {
		r.stop()
	}
}

func (p *port) unwatch(r *reader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, r)
}

// drain stops all watched readers, including those that are watched later.
func (p *port) drain() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.draining = true
	for r := range p.open {
		r.stop()
	}
}
