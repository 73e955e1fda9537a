package file

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/store/segment"
	"reparto/internal/task"
)

const (
	// bodyInline is the size, in bytes, up to which a value always stays in the database.
	bodyInline = 512
	// minSegmentWrite is the bytes of larger values from which a Write uses a segment. For
	// less, the second sync costs more than it saves.
	minSegmentWrite = 128 << 10
)

var entryBuffers = sync.Pool{New: func() any { return new([]byte) }}

// segmentChanges are the changes to segments that belong to one batch.
type segmentChanges struct {
	entries *[]byte          // to append to the head; nil if values stay in the database
	usage   map[uint64]usage // of the changed segments
}

// bodyBytes returns about how many bytes the changes would add to a segment.
func bodyBytes(changes []task.Change) (n int) {
	for i := range changes {
		r := changes[i].Record
		if r != nil && changes[i].New && len(r.Payload) > bodyInline {
			n += len(r.Payload)
		}
		if r != nil && len(r.Outcome.Result) > bodyInline {
			n += len(r.Outcome.Result)
		}
	}
	return n
}

// begin directs large values, about size bytes of them, to a segment.
func (c *segmentChanges) begin(size int) {
	c.entries = entryBuffers.Get().(*[]byte)
	*c.entries = slices.Grow((*c.entries)[:0], min(size+size/8, maxBatch))
}

// end keeps the buffer for reuse if it has at most limit bytes. It must not be called after
// a failed commit, which may still use the buffer.
func (c *segmentChanges) end(limit int64) {
	if c.entries != nil && int64(cap(*c.entries)) <= limit {
		entryBuffers.Put(c.entries)
	}
}

func (c *segmentChanges) size() int {
	if c.entries == nil {
		return 0
	}
	return len(*c.entries)
}

// account adds to the usage of a segment, and returns its previous size.
func (w *writer) account(number uint64, more usage) int64 {
	u, changed := w.segments.usage[number]
	if !changed {
		u = w.in.segments.all[number]
	}
	if w.segments.usage == nil {
		w.segments.usage = map[uint64]usage{}
	}
	w.segments.usage[number] = usage{u.size + more.size, max(u.live+more.live, 0)}
	return u.size
}

// setBody sets a key of p/ or o/.
func (w *writer) setBody(key, value []byte) error {
	entries := w.segments.entries
	if entries == nil || len(value) <= bodyInline {
		return w.b.set(key, value)
	}
	before := len(*entries)
	*entries = segment.Append(*entries, key, value)
	ref := segment.Ref{Segment: w.in.segments.head, Size: int64(len(*entries) - before)}
	ref.Offset = w.account(ref.Segment, usage{ref.Size, ref.Size})
	return w.b.set(key, ref.Append(make([]byte, 0, 32)))
}

// release counts the stored value of a key of p/ or o/ as unused.
func (w *writer) release(key []byte) error {
	if len(w.in.segments.all) == 0 {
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

// writeSegments returns once the entries are on disk, and empties c. The caller must then
// commit the batch of c or kill the instance.
func (in *instance) writeSegments(c *segmentChanges) (err error) {
	g := &in.segments
	maps.Copy(g.all, c.usage)
	clear(c.usage)
	if c.size() == 0 {
		return nil
	}
	if g.file == nil {
		if g.file, err = in.gate.Create(in.segmentPath(g.head), vfs.WriteCategoryUnspecified); err != nil {
			return err
		}
		if err := syncDirectory(in.gate, in.dir); err != nil {
			return err
		}
	}
	_, err = g.file.Write(*c.entries)
	*c.entries = (*c.entries)[:0]
	if err = errors.Join(err, g.file.SyncData()); err != nil || g.all[g.head].size < in.segmentSize() {
		return err
	}
	return g.closeHead()
}

// closeHead makes the next entry begin a new segment.
func (g *segments) closeHead() error {
	f := g.file
	if f == nil {
		return nil
	}
	g.file, g.head = nil, g.head+1
	return f.Close()
}
