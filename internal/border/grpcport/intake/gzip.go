package intake

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"runtime"
	"sync"
	"time"
)

// smallExpanded is the size up to which a message is always decompressed, in bytes. An open
// call costs about as much.
const smallExpanded = 32 << 10

var errNoRoom = errors.New("the balancer has no memory for a large compressed message now; try again later, or send it uncompressed")

// Gzip decompresses messages within the limit of a Gate. Flow control can't delay them, since a
// message of 16 KiB may expand to 16 MiB; so it refuses large ones while the heap is full.
type Gzip struct {
	gate       *Gate
	maxMessage int
	readers    sync.Pool
	turns      chan struct{} // holds a token for each large message that is being decompressed

	mu        sync.Mutex
	collected time.Time // when a collection last freed too little
}

// Gzip returns a grpc.Decompressor for a server that receives messages of that many bytes.
func (g *Gate) Gzip(maxMessage int) *Gzip {
	return &Gzip{
		gate: g, maxMessage: maxMessage, readers: sync.Pool{New: func() any { return new(gzip.Reader) }},
		turns: make(chan struct{}, max(1, min(runtime.GOMAXPROCS(0), g.o.Limit/16/maxMessage))),
	}
}

// Type returns the name of the encoding.
func (*Gzip) Type() string { return "gzip" }

// Do decompresses a message. It stops once that exceeds the server's limit, which gRPC then
// reports. It may be called concurrently.
func (z *Gzip) Do(compressed io.Reader) ([]byte, error) {
	r := z.readers.Get().(*gzip.Reader)
	defer z.readers.Put(r)
	if err := r.Reset(compressed); err != nil {
		return nil, err
	}
	head, err := io.ReadAll(io.LimitReader(r, smallExpanded+1))
	if err != nil || len(head) <= smallExpanded {
		return head, err
	}
	z.turns <- struct{}{}
	defer func() { <-z.turns }()
	if !z.hasRoom() {
		return nil, errNoRoom
	}
	return io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(head), r), int64(z.maxMessage)+1))
}

// hasRoom reports whether the heap is within the limit without its garbage.
func (z *Gzip) hasRoom() bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	o := &z.gate.o
	if o.heap() <= o.Limit {
		return true
	}
	if time.Since(z.collected) < recheck {
		return false
	}
	if o.collect(); o.heap() <= o.Limit {
		return true
	}
	z.collected = time.Now()
	return false
}
