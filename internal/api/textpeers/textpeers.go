// Package textpeers keeps an inventory of the programs that use the text protocol, as
// reported by the text adapters.
package textpeers

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"
	"unique"
)

const (
	maxAdapters = 100
	maxPeers    = 10_000 // per adapter
	// maxRuns is how many previous runs of an adapter are remembered, to refuse their
	// reports.
	maxRuns = 8
	// adapterSilent is the time without a report after which an adapter counts as gone
	// and its connections as closed. Adapters report at least every 30 s.
	adapterSilent = time.Minute
)

// Kind is the role of a text peer.
type Kind uint8

// The kinds of peers.
const (
	Client Kind = iota
	Worker
	kinds
)

// Counts sums up the text peers of all adapters.
type Counts struct {
	Clients, Workers Count
}

// Count sums up the text peers of one kind.
type Count struct {
	// Open is the number of addresses with an open connection. An address counts once per
	// adapter.
	Open int
	// Tasks is the number of tasks reported since the balancer started. It never
	// decreases.
	Tasks int64
}

// Inventory holds the peers that text adapters report. It is only in memory: after a
// restart of the balancer it is filled by the next reports, with task counts since each
// adapter's start. Its methods may be called concurrently.
type Inventory struct {
	keep time.Duration // retention of a peer after it was last seen

	mu       sync.Mutex
	adapters map[string]*adapter
	tasks    [kinds]int64 // totals; see Count
	swept    time.Time
}

// adapter is a text adapter; its ID is the key in Inventory.adapters.
type adapter struct {
	owner string // the principal that first reported under this ID; others are refused
	run   string
	runs  uint32 // number of run changes, to compare with entry.run
	past  []string
	heard time.Time
	peers map[Key]entry
}

// Key identifies a peer of an adapter.
type Key struct {
	Kind    Kind
	Address netip.Addr
}

// entry is kept small, because there may be a million.
type entry struct {
	port        unique.Handle[string]
	run         uint32 // the adapter's run that reported tasks
	connections int32
	before      int64 // total of previous runs
	tasks       int64 // as last reported
	first, last int64 // Unix nanoseconds
}

// New returns an Inventory that forgets a peer when it has not been seen for keep.
func New(keep time.Duration) *Inventory {
	return &Inventory{keep: keep, adapters: map[string]*adapter{}}
}

// Report lists peers of an adapter.
type Report struct {
	Owner        string // the reporting principal; an adapter ID belongs to the first principal that uses it
	Adapter, Run string
	Peers        []Peer
}

// Peer is one peer in a Report.
type Peer struct {
	Key
	Port        string
	Connections int32
	First, Last time.Duration // time before the report
	Tasks       int64         // since the run began
}

// Reasons to refuse a Report.
var (
	ErrTaken    = errors.New("its id belongs to another principal; give this adapter another one")
	ErrReplaced = errors.New("another run has reported since; give each adapter an id of its own")
	ErrTooMany  = errors.New("100 text adapters report already, which is the most; one that is silent for a minute makes room")
)

// Report adds a valid report. Peers that are missing from it keep their last reported
// state.
func (t *Inventory) Report(now time.Time, r *Report) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	a, err := t.adapter(now, r)
	if err != nil {
		return err
	}
	a.heard = now
	for i := range r.Peers {
		t.take(a, now, &r.Peers[i])
	}
	a.trim()
	return nil
}

// adapter finds or creates the adapter of a report.
func (t *Inventory) adapter(now time.Time, r *Report) (*adapter, error) {
	a := t.adapters[r.Adapter]
	switch {
	case a == nil:
		if err := t.makeRoom(now); err != nil {
			return nil, err
		}
		a = &adapter{owner: r.Owner, run: r.Run, peers: map[Key]entry{}}
		t.adapters[r.Adapter] = a
	case a.owner != r.Owner:
		return nil, ErrTaken
	case slices.Contains(a.past, r.Run):
		return nil, ErrReplaced
	case a.run != r.Run:
		a.past = append(a.past, a.run)
		a.past = a.past[max(0, len(a.past)-maxRuns):]
		a.run, a.runs = r.Run, a.runs+1
		for key, p := range a.peers { // the connections ended with the previous run
			p.connections = 0
			a.peers[key] = p
		}
	}
	return a, nil
}

// makeRoom deletes the adapter that has been silent for longest if there are too many. It
// never deletes an active adapter, because that would falsify its counts.
func (t *Inventory) makeRoom(now time.Time) error {
	if len(t.adapters) < maxAdapters {
		return nil
	}
	oldest := ""
	for id, a := range t.adapters {
		if oldest == "" || a.heard.Before(t.adapters[oldest].heard) {
			oldest = id
		}
	}
	if !t.adapters[oldest].silent(now) {
		return ErrTooMany
	}
	delete(t.adapters, oldest)
	return nil
}

func (a *adapter) silent(now time.Time) bool { return now.Sub(a.heard) > adapterSilent }

// take records the report on one peer.
func (t *Inventory) take(a *adapter, now time.Time, r *Peer) {
	p, known := a.peers[r.Key]
	first, last := now.Add(-max(r.First, r.Last)).UnixNano(), now.Add(-r.Last).UnixNano()
	more := r.Tasks
	switch {
	case !known:
		p.first, p.last = first, last
	case p.run == a.runs && r.Tasks >= p.tasks:
		more -= p.tasks
	default: // the adapter was restarted, or had forgotten the peer
		p.before = sum(p.before, p.tasks)
	}
	p.port, p.run, p.connections, p.tasks = unique.Make(r.Port), a.runs, r.Connections, r.Tasks
	// Reports arrive with varying delays, so the computed times vary too: keep the
	// earliest first time and the latest last time.
	p.first, p.last = min(p.first, first), max(p.last, last)
	a.peers[r.Key] = p
	t.tasks[r.Kind] = sum(t.tasks[r.Kind], more)
}

// sum adds without overflow: it returns at most math.MaxInt64.
func sum(a, b int64) int64 {
	if a > math.MaxInt64-b {
		return math.MaxInt64
	}
	return a + b
}

// trim deletes the peers not seen for longest if there are too many. Peers with open
// connections are deleted last.
func (a *adapter) trim() {
	over := len(a.peers) - maxPeers
	if over <= 0 {
		return
	}
	keys := slices.SortedFunc(maps.Keys(a.peers), func(x, y Key) int {
		p, q := a.peers[x], a.peers[y]
		return cmp.Or(cmp.Compare(min(p.connections, 1), min(q.connections, 1)), cmp.Compare(p.last, q.last))
	})
	for _, key := range keys[:over] {
		delete(a.peers, key)
	}
}

// sweep deletes expired peers of silent adapters, at most once a minute. Peers of active
// adapters stay: the adapter would report them again, and they would count as new.
func (t *Inventory) sweep(now time.Time) {
	if now.Sub(t.swept) < time.Minute {
		return
	}
	t.swept = now
	for id, a := range t.adapters {
		if !a.silent(now) {
			continue
		}
		for key, p := range a.peers {
			if t.forgotten(now, p) {
				delete(a.peers, key)
			}
		}
		if len(a.peers) == 0 {
			delete(t.adapters, id)
		}
	}
}

func (t *Inventory) forgotten(now time.Time, p entry) bool {
	return p.last < now.Add(-t.keep).UnixNano()
}

// open returns a peer's number of open connections; 0 if its adapter is silent.
func (a *adapter) open(now time.Time, p entry) int32 {
	if a.silent(now) {
		return 0
	}
	return p.connections
}

// Listed is a peer in a listing.
type Listed struct {
	Place
	Connections int32
	First, Last time.Duration // ago
	Tasks       int64
}

// Place is the position of a peer in a listing. The zero Place is before all peers.
type Place struct {
	Port    string
	Address netip.Addr
	Adapter string
	Kind    Kind
}

// Compare orders places as a listing does.
func (p Place) Compare(q Place) int {
	return cmp.Or(cmp.Compare(p.Port, q.Port), p.Address.Compare(q.Address), cmp.Compare(p.Adapter, q.Adapter), cmp.Compare(p.Kind, q.Kind))
}

// List returns at most limit peers after a place, in order.
func (t *Inventory) List(now time.Time, after Place, limit int) []Listed {
	t.mu.Lock()
	defer t.mu.Unlock()
	var found []Listed
	shorten := func() {
		slices.SortFunc(found, func(p, q Listed) int { return p.Compare(q.Place) })
		found = found[:min(len(found), limit)]
	}
	for id, a := range t.adapters {
		for key, p := range a.peers {
			place := Place{p.port.Value(), key.Address, id, key.Kind}
			if place.Compare(after) <= 0 || t.forgotten(now, p) {
				continue
			}
			found = append(found, Listed{
				Place: place, Connections: a.open(now, p), Tasks: sum(p.before, p.tasks),
				First: now.Sub(time.Unix(0, p.first)), Last: max(now.Sub(time.Unix(0, p.last)), 0),
			})
			if len(found) > 4*limit { // bounds the memory for a page when there are a million peers
				shorten()
			}
		}
	}
	shorten()
	return found
}

// Counts returns the current totals. It scans all peers: about 2 ms for 100,000.
func (t *Inventory) Counts(now time.Time) Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	var open [kinds]int
	for _, a := range t.adapters {
		for key, p := range a.peers {
			if a.open(now, p) > 0 {
				open[key.Kind]++
			}
		}
	}
	return Counts{
		Clients: Count{open[Client], t.tasks[Client]},
		Workers: Count{open[Worker], t.tasks[Worker]},
	}
}
