// Package segment writes and reads the log of the file store. The log is a series of files,
// the segments. It also keeps payloads and results, so that they are written only once.
//
// A segment is a sequence of entries, without a header. Zeros may follow. Numbers are big-endian.
//
//	4 bytes   CRC-32C of the rest of the entry
//	4 bytes   length of the key
//	4 bytes   length of the value
//	          the key
//	          the value
//
// Each write appends any number of bodies and then one commit, and syncs them together:
//
//	body     the key is that of the database which refers to the entry by a Ref; the value
//	         is a payload or a result
//	commit   the key is "c/", an epoch and a number of 8 bytes each (see Mark); the value is a
//	         batch of changes to the database, as Pebble encodes it
//
// Any parts of the last write may be missing after a crash. Replay then leaves it out. Every
// other invalid entry means damage. A change of this encoding needs a new format number of the
// file store.
package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"reparto/internal/store/record"
)

// Suffix ends the name of each segment.
const Suffix = ".seg"

// Name returns the name of a segment's file. Segments are numbered from 1.
func Name(number uint64) string { return fmt.Sprintf("%06d%s", number, Suffix) }

const headerSize = 12

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Append appends an entry to b. The entry must be shorter than 4 GiB.
func Append(b, key, value []byte) []byte {
	from := len(b)
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(len(key)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(value)))
	b = append(append(b, key...), value...)
	binary.BigEndian.PutUint32(b[from:], crc32.Checksum(b[from+4:], castagnoli))
	return b
}

// Entry is a whole entry with a correct checksum.
type Entry []byte

// Key returns the key, as a part of e.
func (e Entry) Key() []byte { return e[headerSize:][:binary.BigEndian.Uint32(e[4:])] }

// Value returns the value, as a part of e.
func (e Entry) Value() []byte { return e[headerSize+len(e.Key()):] }

// Next reads an entry of at most limit bytes. It reuses the memory of e, which may be nil.
// If the entry is cut or changed, the error wraps record.ErrDamaged.
func Next(r io.Reader, limit int64, e Entry) (Entry, error) {
	e = slices.Grow(e[:0], headerSize)[:headerSize]
	if err := fill(r, e); err != nil {
		return nil, err
	}
	size := entrySize(e)
	if size > limit {
		return nil, fmt.Errorf("an entry has the length %d, want at most %d: %w", size, limit, record.ErrDamaged)
	}
	e = slices.Grow(e, int(size)-headerSize)[:size]
	if err := fill(r, e[headerSize:]); err != nil {
		return nil, err
	}
	if parse(e) == nil {
		return nil, fmt.Errorf("an entry has a wrong checksum: %w", record.ErrDamaged)
	}
	return e, nil
}

func entrySize(header []byte) int64 {
	return headerSize + int64(binary.BigEndian.Uint32(header[4:])) + int64(binary.BigEndian.Uint32(header[8:]))
}

// parse returns the entry at the beginning of b, or nil if it is cut or changed.
func parse(b []byte) Entry {
	if len(b) < headerSize || entrySize(b) > int64(len(b)) {
		return nil
	}
	e := b[:entrySize(b)]
	if binary.BigEndian.Uint32(e) != crc32.Checksum(e[4:], castagnoli) {
		return nil
	}
	return e
}

func fill(r io.Reader, b []byte) error {
	_, err := io.ReadFull(r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("an entry is cut: %w", record.ErrDamaged)
	}
	return err
}

// Ref is the position of an entry. Offset and Size are in bytes, and below 4 GiB.
type Ref struct {
	Segment      uint64
	Offset, Size int64
}

// refSize is the length of an encoded Ref: a zero, then the fields with 8, 4 and 4 bytes.
const refSize = 17

// Append appends the encoding of r to b.
func (r Ref) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, 0), r.Segment)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Offset))
	return binary.BigEndian.AppendUint32(b, uint32(r.Size))
}

// ParseRef decodes a Ref. It returns false unless b has 17 bytes and begins with a zero.
func ParseRef(b []byte) (Ref, bool) {
	if len(b) != refSize || b[0] != 0 {
		return Ref{}, false
	}
	return Ref{binary.BigEndian.Uint64(b[1:]), int64(binary.BigEndian.Uint32(b[9:])), int64(binary.BigEndian.Uint32(b[13:]))}, true
}

// Read returns the value at r in the segment f. If the entry is cut or changed, or has
// another key, the error wraps record.ErrDamaged.
func (r Ref) Read(f io.ReaderAt, key []byte) ([]byte, error) {
	e, err := Next(io.NewSectionReader(f, r.Offset, r.Size), r.Size, make(Entry, r.Size))
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(e.Key(), key) {
		return nil, fmt.Errorf("an entry has the key %q, want %q: %w", e.Key(), key, record.ErrDamaged)
	}
	return e.Value(), nil
}

// ReadHead is like Read, but reads only the first size bytes of a longer value. It can't notice if
// these have changed.
func (r Ref) ReadHead(f io.ReaderAt, key []byte, size int64) ([]byte, error) {
	start := int64(headerSize + len(key))
	if r.Size-start <= size {
		return r.Read(f, key)
	}
	head := make([]byte, start+size)
	if err := fill(io.NewSectionReader(f, r.Offset, r.Size), head); err != nil {
		return nil, err
	}
	if entrySize(head) != r.Size || !bytes.HasPrefix(head[headerSize:], key) {
		return nil, fmt.Errorf("an entry is not that of %q: %w", key, record.ErrDamaged)
	}
	return head[start:], nil
}
