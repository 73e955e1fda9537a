package link

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// startIdle starts balancers, and waits until their reports have become rare.
func startIdle(t *testing.T, n *network, balancers int) (all []*node) {
	for i := range balancers {
		all = append(all, start(t, n, fmt.Sprint("n", i), dispatch.Options{}, Options{}))
	}
	time.Sleep(time.Minute)
	return all
}

func same(a dispatch.Assignment) dispatch.Result { return dispatch.Result{Output: a.Payload} }

// decide passes each delivery to see, which decides its fate.
func (n *network) decide(see func(from, to string, m *linkpb.Message) fate) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fault = see
}

func (b *node) wantPeers(t *testing.T, want int) {
	t.Helper()
	connected := 0
	for _, p := range b.Peers() {
		connected += btoi(p.Connected)
	}
	if connected != want || len(b.Peers()) != want {
		t.Fatalf("%s is connected to %d of %d peers, want %d", b.name, connected, len(b.Peers()), want)
	}
}

func TestLink_Idle_DeliversAFewMessagesToEachBalancerHoweverManyThereAre(t *testing.T) {
	testkit.Slow(t)
	for _, balancers := range []int{2, 8, 32} {
		synctest.Test(t, func(t *testing.T) {
			const seconds = 320
			n := newNetwork()
			all := startIdle(t, n, balancers)
			var delivered atomic.Int64
			n.decide(func(string, string, *linkpb.Message) fate { delivered.Add(1); return fate{} })
			time.Sleep(seconds * time.Second)
			each := float64(delivered.Load()) / seconds / float64(balancers)
			if t.Logf("%d balancers: %.2f messages a second for each", balancers, each); each > 2.5 {
				t.Error("want at most 2.5")
			}
			all[0].wantPeers(t, balancers-1)
		})
	}
}

func TestLink_BalancerJoinsQuietOnes_KnowsThemAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		all := startIdle(t, n, 16)
		all[3].work(t, "w", 1, same, "f")
		time.Sleep(time.Minute)
		b, c := start(t, n, "new", dispatch.Options{}, Options{}), newClient()
		time.Sleep(reportInterval / 2)
		b.wantPeers(t, 16)
		b.submit(t, c, 1, newTask("f"))
		c.succeeded(t, 1, "x")
	})
}

func TestLink_QuietPeerDies_KeepsATaskNoLongerThanTheSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, c := startIdle(t, newNetwork(), 16), newClient()
		all[1].work(t, "w", 1, same, "f")
		time.Sleep(reportPause + reportInterval/2)
		all[1].kill()
		began := time.Now()
		all[0].submit(t, c, 1, newTask("f"))
		time.Sleep(reportInterval)
		all[2].work(t, "w", 1, same, "f")
		if c.succeeded(t, 1, "x"); time.Since(began) > maxSilence+2*reportInterval {
			t.Errorf("the task took %v", time.Since(began))
		}
		time.Sleep(maxSilence + reportInterval)
		all[3].wantPeers(t, 14)
	})
}

func TestLink_ReportOfAChangeIsLost_IsRepeatedWithinASecondOrTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		all := startIdle(t, n, 16)
		n.decide(func(string, string, *linkpb.Message) fate { return fate{lose: true} })
		all[1].work(t, "w", 1, same, "f")
		time.Sleep(2 * reportPause)
		n.decide(nil)
		if time.Sleep(2 * reportInterval); all[0].Peers()[0].Free["f"] != 1 {
			t.Errorf("%+v", all[0].Peers()[0])
		}
	})
}
