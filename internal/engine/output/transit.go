package output

// Transit holds the items of an attempt that runs here for another balancer, until that one has stored
// them, or passed them to its caller. Its methods must not be called concurrently.
type Transit struct {
	s           *Streams
	worker      Acker
	token       uint64 // the worker's
	items       []Item // not acknowledged
	bytes       int    // their stored size
	sent, had   int    // how many of them were sent: since the last Rewind, and ever
	last, acked uint64
	memory      int              // of the items
	pieces      *piecesInTransit // nil unless the task is a call that streams
}

// NewTransit returns a Transit whose items count towards Options.MaxMemory. The caller must close it.
func (s *Streams) NewTransit() *Transit { return &Transit{s: s} }

// Add is like Streams.Append.
func (t *Transit) Add(worker Acker, token uint64, items []Item) {
	t.worker, t.token = worker, token
	t.Shed()
	t.append(items)
	if t.pieces != nil {
		t.pieces.added(t.memory)
	}
}

func (t *Transit) append(items []Item) {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	repeated := false
	for _, it := range items {
		if it.Number <= t.last {
			repeated = true
			continue
		}
		t.last, it = it.Number, t.admit(it)
		if n := len(t.items); n > t.had && it.Kind == Mark && t.items[n-1].Kind == Mark {
			t.items[n-1] = it
			continue
		}
		t.items, t.bytes = append(t.items, it), t.bytes+it.storedBytes()
		t.count(it.memoryBytes())
	}
	if repeated && t.acked > 0 {
		t.worker.AckOutput(t.token, t.acked)
	}
}

// admit is like Streams.admit.
func (t *Transit) admit(it Item) Item {
	if t.pieces == nil {
		return t.s.admit(it, t.bytes)
	}
	if t.bytes > maxUnwritten {
		return Item{Position: it.Position}
	}
	return it
}

// count adds to the memory of the items. The caller holds t.s.mu.
func (t *Transit) count(bytes int) {
	t.memory += bytes
	if t.pieces == nil {
		t.s.stats.Bytes += bytes
	}
}

// Last returns the number of the last item.
func (t *Transit) Last() uint64 { return t.last }

// Unsent returns the items that must be sent. The slice is valid until the next call of a method.
func (t *Transit) Unsent() []Item { return t.items[t.sent:] }

// Sent reports that the first n of Unsent are on their way.
func (t *Transit) Sent(n int) {
	t.sent += n
	t.had = max(t.had, t.sent)
}

// Rewind reports that sent items may have been lost.
func (t *Transit) Rewind() { t.sent = 0 }

// Ack frees the items up to a number, here and at the worker.
func (t *Transit) Ack(number uint64) {
	t.acked = max(t.acked, min(number, t.last))
	t.free(len(t.items) - len(after(t.items, Position{Number: t.acked})))
	t.worker.AckOutput(t.token, t.acked)
}

// Close frees all items.
func (t *Transit) Close() { t.free(len(t.items)) }

func (t *Transit) free(n int) {
	for i := range n {
		t.bytes -= t.items[i].storedBytes()
	}
	t.s.mu.Lock()
	t.count(-MemoryBytes(t.items[:n]))
	t.s.mu.Unlock()
	t.items, t.sent, t.had = append([]Item(nil), t.items[n:]...), max(t.sent-n, 0), max(t.had-n, 0)
	if t.pieces != nil {
		t.pieces.moved(t.memory)
	}
}
