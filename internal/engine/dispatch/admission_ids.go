package dispatch

import (
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
	"uuid"

	"reparto/internal/wire/taskid"
)

// idGenerator generates the IDs of live tasks, UUIDs of version 7. uuid.NewV7 reads the clock and the
// system's random source for each ID. Here the IDs of a batch share one timestamp, and several share one allocation.
type idGenerator struct {
	mu     sync.Mutex
	buffer strings.Builder // the most recent IDs
}

// idsPerAllocation is how many IDs share an allocation. An ID that is kept keeps all of them in memory.
const idsPerAllocation = 16

// assignIDs sets the ID of each task that has none.
func (n *idGenerator) assignIDs(batch []Submission, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range batch {
		if t := &batch[i].Task; t.ID == "" {
			t.ID = n.next(now)
		}
	}
}

func (n *idGenerator) next(now time.Time) string {
	const version, variant = 7 << 12, 1 << 63
	var id uuid.UUID
	ns := uint64(now.UnixNano())
	binary.BigEndian.PutUint64(id[:8], ns/1e6<<16|version|ns%1e6>>8) // the fraction in steps of 256 ns (RFC 9562, 6.2, method 3)
	binary.BigEndian.PutUint64(id[8:], variant|rand.Uint64()>>2)
	if n.buffer.Cap()-n.buffer.Len() < taskid.Length {
		n.buffer = strings.Builder{}
		n.buffer.Grow(idsPerAllocation * taskid.Length)
	}
	from := n.buffer.Len()
	text, _ := id.MarshalText() // never fails
	n.buffer.Write(text)
	return n.buffer.String()[from:]
}

// newID returns a UUID of version 7 that sorts after all earlier ones. For live tasks use
// idGenerator, which is faster.
func newID() string { return uuid.NewV7().String() }
