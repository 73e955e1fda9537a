package dispatch

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// distantPeers is a stub of Peers. It reports that the balancer has lost contact with its cluster, until the test sets
// the field `back` to true.
type distantPeers struct {
	idlePeers
	back atomic.Bool
}

func (p *distantPeers) OutOfContact() bool { return !p.back.Load() }

func TestProbe_LeaseIsInDoubt_IsAnsweredOnlyAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := &distantPeers{}
		ses := attach(t, open(t, Options{Peers: peers}), "w", 1, "f")
		ses.Probe(7)
		if f := next(t, ses); f.Probe != 0 {
			t.Fatal("the probe has returned, although another balancer may have adopted the tasks")
		}
		peers.back.Store(true)
		if f := next(t, ses); f.Probe != 7 || !f.Heartbeat {
			t.Fatalf("got %+v; want the probe", f)
		}
	})
}

func TestProbe_ForeignTaskAfterAStandstill_WaitsForItsOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{})
		ses, foreign := attach(t, d, "w", 1, "f"), ownTask("t", "f", "")
		foreign.Foreign = 1
		d.SubmitForeign(newClient(), []ForeignSubmission{{Submission: Submission{Number: 1, Task: foreign}}})
		assigned(t, ses)
		d.mu.Lock()
		d.clock.awake = d.clock.awake.Add(-25 * time.Second)
		d.mu.Unlock()
		ses.Probe(1)
		if f := next(t, ses); f.Probe != 0 {
			t.Fatal("the probe has returned before the owner could cancel its task")
		}
	})
}
