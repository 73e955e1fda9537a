package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/store/segment"
)

// segmentSuffix ends the names of segments.
const segmentSuffix = ".seg"

// segments are the files that hold the payloads and results of large Writes, so that the
// database does not copy them from its log to a table and on to further tables. The keys in
// p/ and o/ then have a segment.Ref as their value. No other value there looks like one:
// content begins with a version above 0, and results are longer than resultInline.
//
// Three rules keep references valid across crashes:
//   - An entry is synced before the batch that refers to it is committed.
//   - An instance appends only to segments that it has created.
//   - A file is removed only after the deletion of its key in b/ is in a table.
type segments struct {
	// removing is held while a file is removed, and during a checkpoint.
	removing sync.Mutex

	// The store's token guards the rest.
	all  map[uint64]usage // the content of b/
	head uint64           // number of the segment for new entries
	file vfs.File         // of head; nil before its first entry
}

// usage describes a segment, in bytes. size is its valid length. live is the part that is
// still referred to; it only decides when to collect, never what to keep.
type usage struct{ size, live int64 }

func segmentKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(segmentPrefix), number)
}

func segmentName(number uint64) string { return fmt.Sprintf("%06d%s", number, segmentSuffix) }

func (in *instance) segmentPath(number uint64) string {
	return in.gate.PathJoin(in.dir, segmentName(number))
}

// segmentSize returns the size at which a segment is closed: that of a log.
func (in *instance) segmentSize() int64 { return int64(min(in.memory/(maxMemTables+1), 32<<20)) }

// segmentFiles returns the numbers of the segments in the directory, in ascending order.
func (in *instance) segmentFiles() (numbers []uint64, err error) {
	names, err := in.gate.List(in.dir)
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimSuffix(name, segmentSuffix), 10, 64); err == nil && name == segmentName(n) {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// openSegments fails if a segment is missing or cut. Otherwise it removes the files that a
// crash has left before their first commit or after their last.
func (in *instance) openSegments() error {
	g := &in.segments
	g.all, g.head = map[uint64]usage{}, 1
	it, err := in.db.NewIter(&pebble.IterOptions{LowerBound: []byte(segmentPrefix), UpperBound: after(segmentPrefix)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = in.addSegment(it.Key()[len(segmentPrefix):], it.Value())
	}
	if err := errors.Join(err, it.Close()); err != nil || in.readOnly {
		return err
	}
	numbers, err := in.segmentFiles()
	for _, n := range numbers {
		g.head = n + 1
		if _, used := g.all[n]; !used {
			_ = in.gate.Remove(in.segmentPath(n)) // the next instance tries again
		}
	}
	return err
}

// addSegment checks and records an entry of b/.
func (in *instance) addSegment(key, value []byte) error {
	if len(key) != 8 || len(value) != 16 {
		return fmt.Errorf("an entry of the list of segments is %x=%x: %w", key, value, errDamaged)
	}
	n := binary.BigEndian.Uint64(key)
	u := usage{int64(binary.BigEndian.Uint64(value)), int64(binary.BigEndian.Uint64(value[8:]))}
	info, err := in.gate.Stat(in.segmentPath(n))
	if err != nil {
		return err
	}
	if info.Size() < u.size {
		return fmt.Errorf("%w: %s has %d bytes, but %d were written", errDamaged, segmentName(n), info.Size(), u.size)
	}
	in.segments.all[n] = u
	return nil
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
			return true, fmt.Errorf("%s is missing: %w", segmentName(ref.Segment), errDamaged)
		}
		file, err := in.gate.Open(in.segmentPath(ref.Segment))
		if errors.Is(err, fs.ErrNotExist) { // the collector may just have moved the entry
			missing = ref
			continue
		}
		if err != nil {
			return true, err
		}
		v, err := ref.Read(file, key)
		if err = errors.Join(err, file.Close()); err != nil {
			return true, fmt.Errorf("%s at byte %d: %w", segmentName(ref.Segment), ref.Offset, err)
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
	numbers, err := in.segmentFiles()
	if err != nil {
		return err
	}
	for i, n := range numbers {
		add := vfs.LinkOrCopy
		if i == len(numbers)-1 { // it may still grow, and a checkpoint must not change
			add = vfs.Copy
		}
		if err := add(in.gate, in.segmentPath(n), in.gate.PathJoin(dir, segmentName(n))); err != nil {
			return err
		}
	}
	return syncDirectory(in.gate, dir)
}
