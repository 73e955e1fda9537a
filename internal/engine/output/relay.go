package output

// Relay holds the items of an attempt that runs here for another balancer, until that one has stored
// them. Its methods must not be called concurrently.
type Relay struct {
	s           *Streams
	worker      Acker
	token       uint64 // the worker's
	items       []Item // not acknowledged
	bytes       int    // their stored size
	sent, had   int    // how many of them were sent: since the last Rewind, and ever
	last, acked uint64
}

// NewRelay returns a Relay whose items count towards Options.MaxMemory. The caller must close it.
func (s *Streams) NewRelay() *Relay { return &Relay{s: s} }

// Add is like Streams.Append.
func (r *Relay) Add(worker Acker, token uint64, items []Item) {
	r.worker, r.token = worker, token
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	repeated := false
	for _, it := range items {
		if it.Number <= r.last {
			repeated = true
			continue
		}
		r.last, it = it.Number, r.s.admit(it, r.bytes)
		if n := len(r.items); n > r.had && it.Kind == Mark && r.items[n-1].Kind == Mark {
			r.items[n-1] = it
			continue
		}
		r.items, r.bytes = append(r.items, it), r.bytes+it.storedBytes()
		r.s.stats.Bytes += len(it.Body) + memoryOverhead
	}
	if repeated && r.acked > 0 {
		worker.AckOutput(token, r.acked)
	}
}

// Last returns the number of the last item.
func (r *Relay) Last() uint64 { return r.last }

// Unsent returns the items that must be sent. The slice is valid until the next call of a method.
func (r *Relay) Unsent() []Item { return r.items[r.sent:] }

// Sent reports that the first n of Unsent are on their way.
func (r *Relay) Sent(n int) {
	r.sent += n
	r.had = max(r.had, r.sent)
}

// Rewind reports that sent items may have been lost.
func (r *Relay) Rewind() { r.sent = 0 }

// Ack frees the items up to a number, here and at the worker.
func (r *Relay) Ack(number uint64) {
	r.acked = max(r.acked, min(number, r.last))
	r.free(len(r.items) - len(after(r.items, Position{Number: r.acked})))
	r.worker.AckOutput(r.token, r.acked)
}

// Close frees all items.
func (r *Relay) Close() { r.free(len(r.items)) }

func (r *Relay) free(n int) {
	for i := range n {
		r.bytes -= r.items[i].storedBytes()
	}
	r.s.mu.Lock()
	r.s.stats.Bytes -= MemoryBytes(r.items[:n])
	r.s.mu.Unlock()
	r.items, r.sent, r.had = append([]Item(nil), r.items[n:]...), max(r.sent-n, 0), max(r.had-n, 0)
}
