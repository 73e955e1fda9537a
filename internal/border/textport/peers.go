package textport

import (
	"container/list"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/border/textport/report"
)

// peerTable holds the addresses that use the text protocol, separately for clients and
// workers. It holds at most max entries. If it is full, the entry not seen for longest
// is removed, but entries with open connections only if there are no others. Its
// methods may be called concurrently. Each task costs only an atomic addition to its
// entry.
type peerTable struct {
	max int
	now func() time.Time

	mu      sync.Mutex
	entries map[peerKey]*peerEntry
	idle    list.List // entries without a connection; the one not seen for longest is first
}

type peerKey struct {
	kind    report.Kind
	address netip.Addr
}

// peerEntry is the entry of one address. All connections from the address share it.
type peerEntry struct {
	key   peerKey
	port  string
	tasks atomic.Int64 // since the entry was created

	// The table's lock guards the following fields.
	connections int
	first, seen time.Time
	counted     int64         // the value of tasks when look last ran
	idle        *list.Element // nil while a connection is open
}

func newPeerTable(most int) *peerTable {
	return &peerTable{max: most, now: time.Now, entries: map[peerKey]*peerEntry{}}
}

// enter records a new connection to a port. The caller adds the connection's tasks to
// the entry, and must call leave at the end.
func (t *peerTable) enter(kind report.Kind, remote, port net.Addr) *peerEntry {
	key := peerKey{kind, addressOf(remote)}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	e := t.entries[key]
	if e == nil {
		if len(t.entries) >= t.max {
			t.forget(now)
		}
		e = &peerEntry{key: key, first: now}
		t.entries[key] = e
	}
	if e.idle != nil {
		t.idle.Remove(e.idle)
		e.idle = nil
	}
	e.connections++
	e.seen, e.port = now, portName(port)
	return e
}

// leave records the end of a connection. That is also the last time that the address
// was seen.
func (t *peerTable) leave(e *peerEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.connections--
	e.seen = t.now()
	if e.connections == 0 && t.entries[e.key] == e {
		e.idle = t.idle.PushBack(e)
	}
}

// forget removes one entry to make room.
func (t *peerTable) forget(now time.Time) {
	if front := t.idle.Front(); front != nil {
		delete(t.entries, t.idle.Remove(front).(*peerEntry).key)
		return
	}
	var oldest *peerEntry
	for _, e := range t.entries {
		t.look(e, now)
		if oldest == nil || e.seen.Before(oldest.seen) {
			oldest = e
		}
	}
	delete(t.entries, oldest.key)
}

// look updates the time at which an address was last seen if it had tasks since the
// last look. Tasks only increase a counter, because storing a time for each would cost
// more.
func (t *peerTable) look(e *peerEntry, now time.Time) {
	if tasks := e.tasks.Load(); tasks != e.counted {
		e.counted, e.seen = tasks, now
	}
}

// peers returns all entries, in no particular order.
func (t *peerTable) peers() []report.Peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	all := make([]report.Peer, 0, len(t.entries))
	for _, e := range t.entries {
		if e.connections > 0 {
			t.look(e, now)
		}
		all = append(all, report.Peer{
			Kind: e.key.kind, Address: e.key.address.String(), Port: e.port, Connections: min(e.connections, math.MaxInt32),
			FirstSeen: now.Sub(e.first), LastSeen: now.Sub(e.seen), Tasks: e.tasks.Load(),
		})
	}
	return all
}

// portName returns a port for a report, which accepts 64 printable characters: the end of a
// socket's path must do.
func portName(a net.Addr) string {
	if a.Network() != "unix" {
		return a.String()
	}
	const most = 64 - len("unix:")
	path := a.String()
	path = path[max(0, len(path)-most):]
	return "unix:" + string(appendClean(nil, []byte(path), "._:-/", most))
}

// addressOf returns the IP address of a peer without its port. An IPv4 address in IPv6
// form is converted to IPv4. The peer of a Unix socket is on this machine.
func addressOf(a net.Addr) netip.Addr {
	if a.Network() == "unix" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	p, _ := netip.ParseAddrPort(a.String()) // the zero address if there is none, which happens only in tests
	return p.Addr().Unmap()
}
