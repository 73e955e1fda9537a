package servers

import (
	"errors"
	"maps"
	"net"
	"os"
	"sync"
	"time"
)

// Relay forwards TCP connections to a server, and causes the faults of a network. Its
// methods may be called concurrently.
//
//	r := services.NewRelay(t, "127.0.0.1:5432")
//	r.Set(services.Cut) // connect to r.Address
type Relay struct {
	Address string

	listener net.Listener
	work     sync.WaitGroup

	mu      sync.Mutex // guards what follows
	to      string
	fault   Fault
	delay   time.Duration
	changed chan struct{} // closed when fault changes
	open    map[net.Conn]bool
	silent  map[net.Conn]bool // those that were open at the last Silence
	closed  bool
}

// Fault is what a Relay does instead of forwarding.
type Fault uint8

const (
	None Fault = iota
	// Cut closes all connections, and new ones at once.
	Cut
	// Hang forwards nothing until the fault ends.
	Hang
	// HoldAnswers forwards to the server only, until the fault ends.
	HoldAnswers
	// LoseAnswers forwards to the server only. It closes the connection after an answer.
	LoseAnswers
)

// answered is how long a server is silent after a complete answer.
const answered = 50 * time.Millisecond

// NewRelay returns a relay to a server, which it closes when the test ends.
func NewRelay(t T, to string) *Relay {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("%v", err)
	}
	r := &Relay{Address: l.Addr().String(), to: to, listener: l, changed: make(chan struct{}), open: map[net.Conn]bool{}}
	r.work.Go(r.accept)
	t.Cleanup(func() {
		_ = l.Close()
		r.mu.Lock()
		r.closed = true
		r.mu.Unlock()
		r.Set(Cut)
		r.work.Wait()
	})
	return r
}

// Set begins a fault, or ends it with None.
func (r *Relay) Set(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
	close(r.changed)
	r.changed = make(chan struct{})
	if f == Cut {
		for c := range r.open {
			_ = c.Close()
		}
	}
}

// Silence drops all that the open connections send from now on, and closes none of them. New connections work.
func (r *Relay) Silence() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silent = maps.Clone(r.open)
}

func (r *Relay) isSilent(c net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.silent[c]
}

// Redirect sends new connections to another server, as when a name gets another address.
func (r *Relay) Redirect(to string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.to = to
}

// Delay makes everything arrive later by d, in both directions.
func (r *Relay) Delay(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delay = d
}

func (r *Relay) accept() {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		to := r.to
		r.mu.Unlock()
		server, err := net.Dial("tcp", to)
		if err != nil {
			_ = client.Close()
			continue
		}
		r.mu.Lock()
		r.open[client], r.open[server] = true, true
		if r.fault == Cut {
			_, _ = client.Close(), server.Close()
		}
		r.mu.Unlock()
		r.work.Go(func() { r.forward(server, client, false) })
		r.work.Go(func() { r.forward(client, server, true) })
	}
}

// forward copies what arrives until one side closes its connection. answers means that it
// comes from the server.
func (r *Relay) forward(to, from net.Conn, answers bool) {
	defer func() {
		if r.isSilent(from) { // Cut closes both sides
			return
		}
		_, _ = to.Close(), from.Close()
		r.mu.Lock()
		delete(r.open, to)
		delete(r.open, from)
		r.mu.Unlock()
	}()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) { // the answer is complete, and lost
			return
		}
		if n > 0 && !r.isSilent(from) {
			fault, delay := r.wait(answers)
			time.Sleep(delay)
			if answers && fault == LoseAnswers {
				_ = from.SetReadDeadline(time.Now().Add(answered))
				continue
			}
			if _, err := to.Write(buffer[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// wait returns the fault and the delay once the relay does not hang in this direction.
func (r *Relay) wait(answers bool) (Fault, time.Duration) {
	for {
		r.mu.Lock()
		fault, delay, changed := r.fault, r.delay, r.changed
		r.mu.Unlock()
		if fault != Hang && (fault != HoldAnswers || !answers) {
			return fault, delay
		}
		<-changed
	}
}
