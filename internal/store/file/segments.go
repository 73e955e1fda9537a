package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/store/segment"
)

// segments are the files of the log. They also keep the payloads and results of large Writes, so
// that the database does not copy them from table to table. The keys in p/ and o/ then have a
// segment.Ref as their value. No other value there looks like one: content begins with a version
// above 0, and results are longer than resultInline.
//
// Three rules keep the tables and the log consistent across crashes:
//   - A commit is on disk before a table has it.
//   - An instance appends only to segments that it has created, and only after its epoch is in a table.
//   - A file is removed only after the deletion of its key in b/ is in a table.
type segments struct {
	// removing is held while a file is removed, and during a checkpoint.
	removing sync.Mutex
	// synced is the newest segment, up to the end of its last commit on disk.
	synced atomic.Pointer[segment.Ref]

	// The store's token guards the rest.
	all    map[uint64]usage // the content of b/
	last   segment.Mark
	head   uint64   // number of the segment for new entries
	file   vfs.File // of head; nil before its first commit
	writer segment.Writer
}

// newest returns the highest number in b/, or 0.
func (g *segments) newest() (number uint64) {
	for n := range g.all {
		number = max(number, n)
	}
	return number
}

// used reports whether the database refers to any entry.
func (g *segments) used() bool {
	for _, u := range g.all {
		if u.live > 0 {
			return true
		}
	}
	return false
}

// closeHead makes the next entry begin a new segment.
func (g *segments) closeHead() error {
	f := g.file
	if f == nil {
		return nil
	}
	g.file, g.head = nil, g.head+1
	g.writer.Reset()
	return f.Close()
}

// usage describes a segment, in bytes. size is its valid length. live is the part that is
// still referred to; it decides when to collect and whether a loss prevents the start, but the
// collector looks up each entry.
type usage struct{ size, live int64 }

const usageSize = 16 // encoded

func segmentKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(segmentPrefix), number)
}

func (in *instance) segmentPath(number uint64) string {
	return in.gate.PathJoin(in.dir, segment.Name(number))
}

// segmentSize returns the size at which a segment is closed: that of a table in memory. On a
// small disk it is less, so that a full one has room to copy what is in use of a segment.
func (in *instance) segmentSize() int64 {
	return min(int64(in.memory/(maxMemTables+1)), 32<<20, max(in.stopFree/2, 4<<20))
}

// segmentFiles returns the numbers of the segments in the directory, in ascending order.
func (in *instance) segmentFiles() (numbers []uint64, err error) {
	names, err := in.gate.List(in.dir)
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimSuffix(name, segment.Suffix), 10, 64); err == nil && name == segment.Name(n) {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// loadSegments reads b/. It fails if a segment that the database refers to is missing or cut.
func (in *instance) loadSegments() error {
	g := &in.segments
	g.all = map[uint64]usage{}
	it, err := in.view.NewIter(&pebble.IterOptions{LowerBound: []byte(segmentPrefix), UpperBound: after(segmentPrefix)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = in.addSegment(it.Key()[len(segmentPrefix):], it.Value())
	}
	g.synced.Store(&segment.Ref{Segment: g.newest(), Size: g.all[g.newest()].size})
	return errors.Join(err, it.Close())
}

// addSegment checks and records an entry of b/.
func (in *instance) addSegment(key, value []byte) error {
	if len(key) != 8 || len(value) != usageSize {
		return fmt.Errorf("an entry of the list of segments is %x=%x: %w", key, value, errDamaged)
	}
	n := binary.BigEndian.Uint64(key)
	u := usage{int64(binary.BigEndian.Uint64(value)), int64(binary.BigEndian.Uint64(value[8:]))}
	info, err := in.gate.Stat(in.segmentPath(n))
	if err == nil && info.Size() < u.size {
		err = fmt.Errorf("%w: %s has %d bytes, but %d were written", errDamaged, segment.Name(n), info.Size(), u.size)
	}
	if u.live == 0 && (errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist)) {
		u, err = usage{}, nil // the tables have all that was in the first u.size bytes
	}
	in.segments.all[n] = u
	return err
}

// removeUnusedSegments removes the files that a crash has left before their first commit or
// after their last, and chooses the head.
func (in *instance) removeUnusedSegments() error {
	g := &in.segments
	g.head = g.newest() + 1
	numbers, err := in.segmentFiles()
	for _, n := range numbers {
		g.head = max(g.head, n+1)
		if _, used := g.all[n]; !used {
			_ = in.gate.Remove(in.segmentPath(n)) // the next instance tries again
		}
	}
	return err
}

func (u usage) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(u.size)), uint64(u.live))
}

// ref returns the reference under a key of p/ or o/, or the zero Ref if there is none.
func (in *instance) ref(key []byte) (ref segment.Ref, err error) {
	_, err = in.value(key, func(v []byte) error { ref, _ = segment.ParseRef(v); return nil })
	return ref, err
}

// body is like value for a key of p/ or o/, and follows a reference to a segment.
func (in *instance) body(key []byte, f func([]byte) error) (there bool, err error) {
	return in.bodyHead(key, math.MaxInt64, f)
}

// bodyHead is like body, but may cut the value; see segment.Ref.ReadHead.
func (in *instance) bodyHead(key []byte, size int64, f func([]byte) error) (there bool, err error) {
	for missing := (segment.Ref{}); ; {
		ref, isRef := segment.Ref{}, false
		there, err := in.value(key, func(v []byte) error {
			if ref, isRef = segment.ParseRef(v); isRef {
				return nil
			}
			return f(v)
		})
		if err != nil || !isRef {
			return there, err
		}
		if ref == missing {
			return true, fmt.Errorf("%s %w", segment.Name(ref.Segment), errNoSegment)
		}
		if end := in.segments.synced.Load(); ref.Segment > end.Segment || ref.Segment == end.Segment && ref.Offset >= end.Size {
			in.gate.awaitSync()
		}
		file, err := in.gate.Open(in.segmentPath(ref.Segment))
		if errors.Is(err, fs.ErrNotExist) { // the collector may just have moved the entry
			missing = ref
			continue
		}
		if err != nil {
			return true, err
		}
		v, err := ref.ReadHead(file, key, size)
		if err = errors.Join(err, file.Close()); err != nil {
			return true, fmt.Errorf("%s at byte %d: %w", segment.Name(ref.Segment), ref.Offset, err)
		}
		return true, f(v)
	}
}

// copyTo makes a checkpoint of the database and its segments in the new directory dir.
func (in *instance) copyTo(dir string) error {
	in.segments.removing.Lock()
	defer in.segments.removing.Unlock()
	if err := in.db.Checkpoint(dir); err != nil {
		return err
	}
	end := in.segments.synced.Load() // the tables have no later commit
	numbers, err := in.segmentFiles()
	if err != nil {
		return err
	}
	for _, n := range numbers {
		from, to := in.segmentPath(n), in.gate.PathJoin(dir, segment.Name(n))
		if n < end.Segment {
			err = vfs.LinkOrCopy(in.gate, from, to)
		} else if n == end.Segment { // it may still grow, and a checkpoint must not change
			err = vfs.LimitedCopy(in.gate, from, to, end.Size)
		}
		if err != nil {
			return err
		}
	}
	return syncDirectory(in.gate, dir)
}
