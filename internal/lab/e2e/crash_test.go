package e2e

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

var (
	crashSeed   = flag.Uint64("crash.seed", 1, "the seed of the crash test; 0 takes a random one")
	crashRounds = flag.Int("crash.rounds", 0, "how often the crash test disturbs something; 0 takes the default")
)

// TestCrashes_AtRandom_NothingAcknowledgedIsLost runs clients and workers that use all features, while
// it disturbs the balancer, workers and clients at random. At the end it compares the
// balancer's record with the promises to clients and with the workers' journals, and
// again after another kill.
func TestCrashes_AtRandom_NothingAcknowledgedIsLost(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	seed := cmp.Or(*crashSeed, rand.Uint64())
	rounds := cmp.Or(*crashRounds, testkit.Scale(3, 36))
	t.Logf("again: go test -C internal/lab ./e2e -run NothingAcknowledgedIsLost -crash.rounds %d -crash.seed %d", rounds, seed)
	c := startCluster(t, rand.New(rand.NewPCG(seed, 5)))
	c.addSDKWorkers()
	m := newModel(c.journals)
	c.load = startLoad(t, c.address, m, seed)
	began := time.Now()
	for range rounds {
		m.grow(t, 20+c.rng.IntN(80))
		c.load.reviveProgram()
		c.disturb()
	}
	m.grow(t, 50)
	c.load.stop()
	disturbed := time.Since(began)
	m.check(t, c.address)
	c.killBalancer()
	c.startBalancer()
	m.check(t, c.address)
	t.Logf("attempts by worker: %v", c.attemptsByWorker())
	t.Logf("%d tasks sent, %d acknowledged; disturbances in %v: %v; checked in %v",
		len(m.tasks), m.acked, disturbed, c.counts, time.Since(began)-disturbed)
}
