package admission

import (
	"container/list"
	"log/slog"
	"net"
	"sync"
	"time"

	"reparto/internal/engine/account"
)

const (
	// minSpare is the least number of spare connections of a listener; see EvictConnections.
	minSpare = 128
	// openingGrace is how long a new connection has for its handshake and first request before it may be evicted.
	// Without it, a burst of connections would evict each other before the server has read from any.
	openingGrace = 250 * time.Millisecond
	// openingPoll is how often a listener that waits for that grace looks at its connections again.
	openingPoll = 5 * time.Millisecond
)

// EvictConnections is CountConnections for a port that must stay reachable: only a request shows whether its
// connection belongs to a health check or an operator. The listener refuses no connection. If a new one does not fit,
// the listener closes another, but never one that has an accepted call; see Connection.
//
// A few connections without an accepted call are spare: they may exceed the account. The memory stays bounded, because
// the account limits the accepted calls.
func EvictConnections(l net.Listener, a *account.Account, log *slog.Logger) net.Listener {
	if a == nil || a.Limit() == 0 {
		return l
	}
	return &evicting{Listener: l, account: a, log: log}
}

type evicting struct {
	net.Listener
	account *account.Account
	log     *slog.Logger

	mu   sync.Mutex // taken before that of a Connection
	open list.List  // of *Connection, in the order of their arrival
}

// Accept returns the next connection.
func (l *evicting) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	held, full := l.account.Take(account.Connections, "", connectionBytes)
	if full != nil {
		for !l.makeRoom(full) {
			time.Sleep(openingPoll)
		}
		held.Overdraw(connectionBytes)
	}
	c := &Connection{since: time.Now(), closed: make(chan struct{})}
	c.Conn, c.local = conn, &localAddr{conn.LocalAddr(), c}
	l.mu.Lock()
	defer l.mu.Unlock()
	place := l.open.PushBack(c)
	c.done = func() {
		held.Release()
		close(c.closed)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open.Remove(place)
	}
	return c, nil
}

// makeRoom evicts a connection, unless a spare one is left. It returns false if it must be called again.
func (l *evicting) makeRoom(full error) bool {
	victim, evictable := l.chooseVictim()
	if evictable < max(minSpare, l.account.Limit()/16/connectionBytes) {
		return true
	}
	inGrace := victim.phase == opening && time.Since(victim.since) < openingGrace
	if inGrace || !victim.conn.evictIfUnchanged(victim.since) {
		return false
	}
	l.log.Warn("connection closed to make room for a new one", "remote", victim.conn.RemoteAddr().String(), "error", full)
	return true
}

// candidate is a connection, as chooseVictim has seen it.
type candidate struct {
	conn  *Connection
	phase phase
	since time.Time
}

// chooseVictim returns the oldest connection of the phase that has the most, and the number of all that may be evicted.
// So a flood of silent, slow or refused callers only evicts its own kind.
func (l *evicting) chooseVictim() (victim candidate, evictable int) {
	var oldest [calling]candidate
	var counts [calling]int
	l.mu.Lock()
	defer l.mu.Unlock()
	for e := l.open.Front(); e != nil; e = e.Next() {
		c := e.Value.(*Connection)
		p, since := c.state()
		if p == calling {
			continue
		}
		if counts[p] == 0 || since.Before(oldest[p].since) {
			oldest[p] = candidate{c, p, since}
		}
		counts[p]++
	}
	most := 0
	for p, count := range counts {
		evictable += count
		if count > most {
			victim, most = oldest[p], count
		}
	}
	return victim, evictable
}
