package textpeers

import (
	"fmt"
	"math"
	"net/netip"
	"testing"
	"time"
)

// epoch is the start time of the tests.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const week = 7 * 24 * time.Hour

// seen returns a client with an open connection that was seen just now.
func seen(address string, tasks int64) Peer {
	return Peer{Key: Key{Client, netip.MustParseAddr(address)}, Port: "0.0.0.0:8888", Connections: 1, Tasks: tasks}
}

// accept adds a report that must be accepted.
func accept(t *testing.T, p *Inventory, at time.Duration, adapter, run string, peers ...Peer) {
	t.Helper()
	if err := p.Report(epoch.Add(at), &Report{Owner: "text", Adapter: adapter, Run: run, Peers: peers}); err != nil {
		t.Fatal(err)
	}
}

func refusedWith(t *testing.T, err, want error) {
	t.Helper()
	if err != want {
		t.Errorf("the report ended with %v, want %v", err, want)
	}
}

// all lists the peers by address; there must be n.
func all(t *testing.T, p *Inventory, at time.Duration, n int) map[string]Listed {
	t.Helper()
	got := map[string]Listed{}
	for _, peer := range p.List(epoch.Add(at), Place{}, 1<<20) {
		got[peer.Adapter+" "+peer.Address.String()] = peer
	}
	if len(got) != n {
		t.Fatalf("%d peers are listed, want %d: %v", len(got), n, got)
	}
	return got
}

func TestCounts_AdapterRestarts_AreKept(t *testing.T) {
	p := New(week)
	accept(t, p, 0, "a", "1", seen("10.0.0.1", 5), seen("10.0.0.2", 7))
	accept(t, p, 10*time.Second, "a", "1", seen("10.0.0.1", 6), seen("10.0.0.2", 7)) // the same run: replaces the count
	accept(t, p, 20*time.Second, "a", "2", seen("10.0.0.1", 9))                      // a new run: added to the count of the previous one
	accept(t, p, 30*time.Second, "a", "2", seen("10.0.0.1", 3))                      // a lower count within a run: the adapter had forgotten the peer
	got := all(t, p, 30*time.Second, 2)
	if one := got["a 10.0.0.1"]; one.Tasks != 6+9+3 || one.Connections != 1 || one.First != 30*time.Second || one.Last != 0 {
		t.Errorf("%+v, want 18 tasks, seen since 30 s", one)
	}
	if two := got["a 10.0.0.2"]; two.Tasks != 7 || two.Connections != 0 || two.Last != 20*time.Second {
		t.Errorf("%+v, want 7 tasks and no connection any more", two)
	}
	want := Counts{Clients: Count{Open: 1, Tasks: 25}}
	if c := p.Counts(epoch.Add(30 * time.Second)); c != want {
		t.Errorf("counts %+v, want %+v", c, want)
	}
}

func TestCounts_SilentAdapter_HasNoConnections(t *testing.T) {
	p := New(week)
	accept(t, p, 0, "a", "1", seen("10.0.0.1", 5))
	if c := p.Counts(epoch.Add(adapterSilent)); c.Clients.Open != 1 {
		t.Errorf("after a minute %+v", c)
	}
	after := adapterSilent + 1
	if c := p.Counts(epoch.Add(after)); c.Clients != (Count{Tasks: 5}) {
		t.Errorf("after more than a minute %+v", c)
	}
	if one := all(t, p, after, 1)["a 10.0.0.1"]; one.Connections != 0 || one.Last != after {
		t.Errorf("%+v", one)
	}
}

func TestPeers_AfterRetention_AreForgotten(t *testing.T) {
	p := New(week)
	old := seen("10.0.0.1", 5)
	old.Connections, old.First, old.Last = 0, time.Hour, time.Hour
	accept(t, p, 0, "a", "1", old, seen("10.0.0.2", 1))
	all(t, p, week-time.Hour, 2)
	accept(t, p, week-time.Hour, "a", "1") // the adapter is active, with an empty report
	all(t, p, week-time.Hour+1, 1)
	// The adapter still reports an expired peer: it stays out of the list, and its tasks
	// are not counted again when it returns.
	old.First, old.Last = week+1, week+1
	accept(t, p, week-time.Hour+1, "a", "1", old)
	all(t, p, week-time.Hour+1, 1)
	back := old
	back.Tasks, back.Last = 6, 0
	for s := range 4 { // longer than the sweep interval of a minute
		accept(t, p, week-time.Hour+time.Duration(s)*30*time.Second, "a", "1")
	}
	now := week - time.Hour + 2*time.Minute
	accept(t, p, now, "a", "1", back)
	all(t, p, now, 2)
	if c := p.Counts(epoch.Add(now)); c.Clients.Tasks != 7 {
		t.Errorf("%+v, want 7 tasks", c)
	}
	// An adapter without peers is deleted too.
	accept(t, p, 3*week, "b", "1")
	if p.adapters["a"] != nil {
		t.Errorf("the adapter a is still there: %+v", p.adapters["a"])
	}
}

func TestReport_TooManyPeers_IsBounded(t *testing.T) {
	p := New(week)
	var peers []Peer
	for i := range maxPeers {
		peer := seen(fmt.Sprintf("10.0.%d.%d", i/256, i%256), 1)
		peer.Connections, peer.Last = 0, time.Duration(i)*time.Millisecond // the last peer is the one not seen for longest
		peers = append(peers, peer)
	}
	stays := seen("10.9.9.9", 1) // its connection is open, although it was not seen for an hour
	stays.Last = time.Hour
	accept(t, p, 0, "a", "1", append(peers[1:], stays)...)
	all(t, p, 0, maxPeers)
	accept(t, p, 0, "a", "1", peers[0])
	got := all(t, p, 0, maxPeers)
	oldest := peers[maxPeers-1].Address.String()
	if _, there := got["a "+oldest]; there {
		t.Errorf("%s, not seen for longest, is still there", oldest)
	}
	for _, want := range []string{"a 10.9.9.9", "a 10.0.0.0", "a " + peers[maxPeers-2].Address.String()} {
		if _, there := got[want]; !there {
			t.Errorf("%s is gone", want)
		}
	}
	if c := p.Counts(epoch); c.Clients.Tasks != maxPeers+1 {
		t.Errorf("%+v: what is forgotten was counted all the same", c)
	}
}

func TestReport_TooManyAdapters_IsBounded(t *testing.T) {
	p := New(week)
	for i := range maxAdapters {
		accept(t, p, time.Duration(i)*time.Millisecond, fmt.Sprint(i), "1", seen("10.0.0.1", 1))
	}
	more := &Report{Owner: "text", Adapter: "more", Run: "1"}
	refusedWith(t, p.Report(epoch.Add(adapterSilent), more), ErrTooMany)
	accept(t, p, adapterSilent+1, "more", "1") // now the first adapter has been silent for more than a minute
	if p.adapters["0"] != nil || p.adapters["1"] == nil || p.adapters["more"] == nil || len(p.adapters) != maxAdapters {
		t.Errorf("%d adapters; the first: %v", len(p.adapters), p.adapters["0"])
	}
}

func TestReport_AdapterNameInUse_IsRefused(t *testing.T) {
	p := New(week)
	accept(t, p, 0, "a", "1", seen("10.0.0.1", 5))
	accept(t, p, 0, "a", "2", seen("10.0.0.2", 5))
	first := &Report{Owner: "text", Adapter: "a", Run: "1", Peers: []Peer{seen("10.0.0.1", 6)}}
	refusedWith(t, p.Report(epoch, first), ErrReplaced)
	other := &Report{Owner: "other", Adapter: "a", Run: "3"}
	refusedWith(t, p.Report(epoch, other), ErrTaken)
	if c := p.Counts(epoch); c.Clients != (Count{Open: 1, Tasks: 10}) {
		t.Errorf("%+v: what was refused was counted", c)
	}
}

func TestList_ManyPeers_ReturnsPages(t *testing.T) {
	p := New(week)
	worker := seen("10.0.0.9", 1)
	worker.Kind = Worker
	other := seen("10.0.0.1", 1)
	other.Port = "0.0.0.0:7777"
	accept(t, p, 0, "b", "1", seen("10.0.0.10", 1), seen("10.0.0.9", 1), worker)
	accept(t, p, 0, "a", "1", worker, seen("10.0.0.9", 1), seen("fe80::1", 1), other)
	want := []string{
		"0.0.0.0:7777 10.0.0.1 a 0", "0.0.0.0:8888 10.0.0.9 a 0", "0.0.0.0:8888 10.0.0.9 a 1", "0.0.0.0:8888 10.0.0.9 b 0", "0.0.0.0:8888 10.0.0.9 b 1",
		"0.0.0.0:8888 10.0.0.10 b 0", "0.0.0.0:8888 fe80::1 a 0",
	}
	for limit := 1; limit <= len(want)+1; limit++ {
		var got []string
		var after Place
		for {
			page := p.List(epoch, after, limit)
			for _, peer := range page {
				got = append(got, fmt.Sprint(peer.Port, " ", peer.Address, " ", peer.Adapter, " ", peer.Kind))
				after = peer.Place
			}
			if len(page) < limit {
				break
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("pages of %d: %q, want %q", limit, got, want)
		}
	}
}

func TestTextCounts_HugeValues_DoNotOverflow(t *testing.T) {
	p := New(week)
	for run := range 3 {
		accept(t, p, 0, "a", fmt.Sprint(run), seen("10.0.0.1", math.MaxInt64/2))
	}
	if one := all(t, p, 0, 1)["a 10.0.0.1"]; one.Tasks != math.MaxInt64 || p.Counts(epoch).Clients.Tasks != math.MaxInt64 {
		t.Errorf("%+v, %+v", one, p.Counts(epoch))
	}
}
