package console

import (
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"reparto/internal/wire/netaddr"
)

// Limits of sign-ins within a minute.
const (
	// maxFailures is for the wrong tokens of one visitor.
	maxFailures = 5
	// maxPeerAttempts is for all visitors of one peer. It limits a peer that invents visitors, and
	// keeps one from taking all sessions.
	maxPeerAttempts = 150
)

// visitor is the address of a connection, and the one for which it is a proxy, if any.
type visitor struct{ peer, forwarded netip.Addr }

// visitorOf reads X-Forwarded-For only from private addresses and Unix sockets, and only the entry
// that the nearest proxy has added.
func visitorOf(r *http.Request) visitor {
	v := visitor{peer: netaddr.IP(r.RemoteAddr)}
	if v.peer.IsPrivate() || !v.peer.IsGlobalUnicast() {
		all := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
		v.forwarded = netaddr.IP(strings.TrimSpace(all[strings.LastIndexByte(all, ',')+1:]))
	}
	return v
}

// attempts counts the attempts to sign in since minute.
type attempts struct {
	mu       sync.Mutex
	minute   time.Time
	byPeer   map[netip.Addr]int
	failures map[visitor]int
}

// mayTry reports whether a request may try to sign in, and counts it if so.
func (a *attempts) mayTry(r *http.Request) bool {
	v := visitorOf(r)
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.minute) > time.Minute {
		a.minute, a.byPeer, a.failures = time.Now(), map[netip.Addr]int{}, map[visitor]int{}
	}
	if a.failures[v] >= maxFailures || a.byPeer[v.peer] >= maxPeerAttempts {
		return false
	}
	a.byPeer[v.peer]++
	return true
}

// fail counts a wrong token, after mayTry.
func (a *attempts) fail(r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failures[visitorOf(r)]++
}
