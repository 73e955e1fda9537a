package file

import (
	"reparto/internal/core/task"
	"reparto/internal/store/segment"
)

const (
	// bodyInline is the size, in bytes, up to which a value always stays in the database.
	bodyInline = 512
	// minApartBytes is the bytes of larger values from which a Write keeps them out of the
	// database. Under a light load it is worth more that they can be read from memory, and that
	// no segment stays for a few of them.
	minApartBytes = 16 << 10
)

// bodyBytes returns about how many bytes of the changes could be kept out of the database.
func bodyBytes(changes []task.Change) (n int) {
	for i := range changes {
		r := changes[i].Record
		if r != nil && storesContent(&changes[i]) && len(r.Payload) > bodyInline {
			n += len(r.Payload)
		}
		if r != nil && len(r.Outcome.Result) > bodyInline {
			n += len(r.Outcome.Result)
		}
	}
	return n
}

// account adds to the usage of a segment, as part of the next commit.
func (w *writer) account(number uint64, more usage) {
	u, changed := w.usage[number]
	if !changed {
		u = w.in.segments.all[number]
	}
	if w.usage == nil {
		w.usage = map[uint64]usage{}
	}
	w.usage[number] = usage{u.size + more.size, max(u.live+more.live, 0)}
}

// setBody sets a key of p/ or o/.
func (w *writer) setBody(key, value []byte) error {
	w.in.gap.take(key)
	if !w.apart || len(value) <= bodyInline {
		return w.b.set(key, value)
	}
	g := &w.in.segments
	ref := segment.Ref{Segment: g.head}
	ref.Offset, ref.Size = g.writer.Add(key, value)
	w.account(ref.Segment, usage{ref.Size, ref.Size})
	return w.b.set(key, ref.Append(make([]byte, 0, 32)))
}

// release counts the stored value of a key of p/ or o/ as unused.
func (w *writer) release(key []byte) error {
	if !w.in.segments.used() {
		return nil
	}
	return w.blocking(func() error {
		// A task must be deletable even if its reference can't be read.
		if ref, err := w.in.ref(key); err == nil && ref.Size > 0 {
			w.account(ref.Segment, usage{live: -ref.Size})
		}
		return nil
	})
}
