package sim

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"net"
	"strings"
	"testing"
	"time"
)

// trace returns a hash of the logs, the events of each task, and all traffic of clients and workers in order. Two
// simulations with the same hash have behaved identically.
func (h *history) trace() string {
	sum := sha256.New()
	fmt.Fprintln(sum, h.traffic.Load(), h.last, h.log)
	for _, s := range h.stories {
		_, events, _ := strings.Cut(h.tell(s), "\n") // the first line has memory addresses, which vary
		fmt.Fprintln(sum, events)
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}

// A tracedConn hashes all bytes that it reads and writes, so that a test can tell whether two simulations have had the
// same network traffic.
type tracedConn struct {
	net.Conn
	history *history
}

func (c tracedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.note(p[:n])
	return n, err
}

func (c tracedConn) Write(p []byte) (int, error) {
	c.note(p)
	return c.Conn.Write(p)
}

func (c tracedConn) note(p []byte) {
	// Hash the traffic only with the patched Go runtime, since only its simulations repeat exactly and can be compared.
	// In other builds, hashing would just hide data races from the race detector: all connections update one atomic
	// value, which synchronizes their goroutines.
	if !isExact() {
		return
	}
	h := c.history
	h.traffic.Store(crc32.Update(h.traffic.Load()+uint32(time.Since(h.start)), crc32.IEEETable, p))
}

// compareTraces checks that simulations are reproducible: it runs some seeds again, and compares the hashes of the
// recorded events. It picks one seed for each topology: a single balancer, a cluster, and a cluster whose balancers
// share their workers.
func compareTraces(t *testing.T, seeds []uint64, traces map[uint64]string) {
	t.Setenv("GOGC", "150") // collect garbage at other times than in the first run; the trace must stay the same
	type shape struct{ several, linked bool }
	compared := map[shape]bool{}
	for _, seed := range seeds {
		p := planOf(seed)
		s := shape{p.Balancers > 1, p.Link}
		if compared[s] {
			continue
		}
		compared[s] = true
		again := trial{seed: seed}.inChildProcess(t.Context(), t).Trace
		t.Logf("seed %d has the traces %s and %s", seed, traces[seed], again)
		if again != traces[seed] {
			t.Errorf("seed %d does not repeat: look for code that reads the real time, an address or the heap", seed)
		}
	}
}
