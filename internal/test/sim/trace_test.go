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

// trace returns a hash of the logs, the story of each task, and all traffic of clients and workers in its order.
func (h *history) trace() string {
	sum := sha256.New()
	fmt.Fprintln(sum, h.traffic.Load(), h.last, h.log)
	for _, s := range h.stories {
		_, events, _ := strings.Cut(h.tell(s), "\n") // the first line has addresses
		fmt.Fprintln(sum, events)
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}

// A tracedConn adds its traffic to the trace.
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
	if !isExact() { // the atomic would order all connections, and so hide races from the detector
		return
	}
	h := c.history
	h.traffic.Store(crc32.Update(h.traffic.Load()+uint32(time.Since(h.start)), crc32.IEEETable, p))
}

// compareTraces runs three of the seeds again: the first with a lone balancer, with a cluster, and with a link.
func compareTraces(t *testing.T, seeds []uint64, traces map[uint64]string) {
	t.Setenv("GOGC", "150") // the collector runs at other moments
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
