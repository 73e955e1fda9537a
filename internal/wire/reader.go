package wire

import (
	"encoding/binary"
	"strings"
	"sync"
	"unicode/utf8"
	"unsafe"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Wire types: the lower three bits of a tag. The other bits are the field's number. See
// https://protobuf.dev/programming-guides/encoding/#structure.
const (
	varint      = 0
	fixed64     = 1
	bytes       = 2
	invalidType = 7 // no valid wire type: marks a malformed field
)

// next decodes the first field of b, which must not be empty. It returns the field's tag,
// its value as a number or as bytes (which alias b), and the rest of b. A malformed field
// gets a tag of wire type invalidType, so callers detect all errors by the tag.
func next(b []byte) (tag, n uint64, v, rest []byte) {
	tag = uint64(b[0])
	switch tag & 0x87 { // the common short fields first, whose tags take one byte
	case bytes:
		if len(b) > 1 && b[1] < 0x80 && int(b[1]) <= len(b)-2 {
			end := 2 + int(b[1])
			return tag, 0, b[2:end], b[end:]
		}
	case varint:
		if len(b) > 1 && b[1] < 0x80 {
			return tag, uint64(b[1]), nil, b[2:]
		}
		if n, size := protowire.ConsumeVarint(b[1:]); size > 0 {
			return tag, n, nil, b[1+size:]
		}
	case fixed64:
		if len(b) > 8 {
			return tag, binary.LittleEndian.Uint64(b[1:]), nil, b[9:]
		}
	}
	return nextLong(b)
}

func nextLong(b []byte) (tag, n uint64, v, rest []byte) {
	tag, b = nextTag(b)
	if tag&7 == fixed64 && len(b) >= 8 {
		return tag, binary.LittleEndian.Uint64(b), nil, b[8:]
	}
	n, size := protowire.ConsumeVarint(b)
	if size < 0 {
		return invalidType, 0, nil, nil
	}
	b = b[size:]
	switch tag & 7 {
	case varint:
		return tag, n, nil, b
	case bytes:
		if n <= uint64(len(b)) {
			return tag, 0, b[:n], b[n:]
		}
	}
	return invalidType, 0, nil, nil
}

// nextTag decodes the tag that b begins with. It accepts field numbers below 2048.
func nextTag(b []byte) (tag uint64, rest []byte) {
	switch {
	case b[0] < 0x80:
		return uint64(b[0]), b[1:]
	case len(b) > 1 && b[1] < 0x80:
		return uint64(b[0]&0x7f) | uint64(b[1])<<7, b[2:]
	}
	return invalidType, nil
}

// decoder decodes one message. Strings and small payloads share allocations of at most
// maxChunk bytes, so a value that is kept for long keeps little else in memory.
type decoder struct {
	useLibrary bool            // the result is invalid: the library must decode the message
	b          []byte          // the unread part of the current buffer
	buffers    mem.BufferSlice // the buffers after it
	bytesAfter int             // the number of bytes in them
	aliasAbove int             // larger payloads are not copied; 0: all are copied
	taskSize   int             // the size of the current task
	fields     int             // see maxFields
	elements   int             // likewise
	entries    int             // see maxEntries
	text       strings.Builder
	blob       []byte
	recent     [4]string // strings that are often repeated
	oldest     int
	last       decodedError
}

const (
	maxChunk   = 4096
	maxChunked = 256 // larger values, in bytes, get their own allocation
)

// more reports whether the message has another field.
func (d *decoder) more() bool {
	for len(d.b) == 0 && d.bytesAfter > 0 {
		d.nextBuffer()
	}
	return len(d.b) > 0
}

// nextBuffer moves on to the next buffer.
func (d *decoder) nextBuffer() {
	d.b, d.buffers = d.buffers[0].ReadOnlyData(), d.buffers[1:]
	d.bytesAfter -= len(d.b)
}

// field decodes the message's next field; see next.
func (d *decoder) field() (tag, n uint64, v []byte) {
	if d.fields++; d.fields > maxFields {
		return invalidType, 0, nil
	}
	tag, n, v, rest := next(d.b)
	if tag&7 == invalidType {
		return d.splitField()
	}
	d.b, d.aliasAbove = rest, 0
	return tag, n, v
}

// splitField decodes a field that is split across buffers: HTTP/2 splits long messages
// into frames of 16 KiB. It copies the field into memory of its own. A payload that is
// most of the field can then stay there and need not be copied again.
func (d *decoder) splitField() (tag, n uint64, v []byte) {
	b := d.peek(min(d.remaining(), 2+binary.MaxVarintLen64)) // enough for any number
	if tag, after := nextTag(b); tag&7 == bytes {
		n, size := protowire.ConsumeVarint(after)
		head := len(b) - len(after) + size
		if size < 0 || n > uint64(d.remaining()-head) {
			return invalidType, 0, nil
		}
		b = d.peek(head + int(n))
	}
	tag, n, v, rest := next(b)
	d.aliasAbove = len(v) / 2
	d.skip(len(b) - len(rest))
	return tag, n, v
}

// remaining returns how many bytes of the message are unread.
func (d *decoder) remaining() int { return len(d.b) + d.bytesAfter }

// peek returns a copy of the next n bytes, which must exist. It uses a strings.Builder
// since that, unlike make, does not clear its memory first.
func (d *decoder) peek(n int) []byte {
	var b strings.Builder
	b.Grow(n)
	b.Write(d.b[:min(n, len(d.b))])
	for _, more := range d.buffers {
		if b.Len() == n {
			break
		}
		part := more.ReadOnlyData()
		b.Write(part[:min(n-b.Len(), len(part))])
	}
	return unsafe.Slice(unsafe.StringData(b.String()), n) // safe: the string has no other reference
}

// skip skips n bytes, which must exist.
func (d *decoder) skip(n int) {
	for n > len(d.b) {
		n -= len(d.b)
		d.nextBuffer()
	}
	d.b = d.b[n:]
}

// setTaskSize must be called before a task, or another repeated message, is decoded. Its
// size predicts how many more will follow.
func (d *decoder) setTaskSize(task []byte) { d.taskSize = len(task) }

// chunkSize returns the size of the next chunk, given that this task needs n bytes of it:
// enough for the remaining tasks too, if they are similar.
func (d *decoder) chunkSize(n int) int {
	others := d.remaining() / (d.taskSize + 2)
	return max(n, min(maxChunk, n*(1+others)))
}

// payload returns a payload that stays valid after the message's buffers are freed.
func (d *decoder) payload(b []byte) []byte {
	switch {
	case len(b) == 0:
		return nil
	case d.mayAlias(b), len(b) > maxChunked:
		return d.ownPayload(b)
	case cap(d.blob)-len(d.blob) < len(b):
		d.blob = make([]byte, 0, d.chunkSize(len(b)))
	}
	from := len(d.blob)
	d.blob = append(d.blob, b...)
	return d.blob[from:len(d.blob):len(d.blob)]
}

// ownPayload is like payload, but the result shares no chunk with other values.
func (d *decoder) ownPayload(b []byte) []byte {
	if d.mayAlias(b) {
		return b[:len(b):len(b)]
	}
	return append([]byte(nil), b...)
}

// mayAlias reports whether b is most of the copy that splitField has made.
func (d *decoder) mayAlias(b []byte) bool { return d.aliasAbove > 0 && len(b) > d.aliasAbove }

// seedChunks has the unused ends of the chunks from which seeds are cut.
var seedChunks = sync.Pool{New: func() any { return new([]byte) }}

// seed is like payload, for the few bytes that each durable task has. Successive messages share a chunk, so that a
// frame with one task needs no allocation for them.
func (d *decoder) seed(b []byte) []byte {
	if len(b) == 0 || len(b) > maxChunked {
		return d.payload(b)
	}
	free := seedChunks.Get().(*[]byte)
	defer seedChunks.Put(free)
	if len(*free) < len(b) {
		*free = make([]byte, 2*maxChunked)
	}
	n := copy(*free, b)
	seed := (*free)[:n:n]
	*free = (*free)[n:]
	return seed
}

// string returns b as a string, in memory of its own.
func (d *decoder) string(b []byte) string {
	switch {
	case len(b) == 0:
		return ""
	case !utf8.Valid(b):
		d.useLibrary = true
		return ""
	case len(b) > maxChunked:
		return string(b)
	case d.text.Cap()-d.text.Len() < len(b):
		n := d.chunkSize(len(b))
		d.text = strings.Builder{}
		d.text.Grow(n)
	}
	from := d.text.Len()
	d.text.Write(b)
	return d.text.String()[from:]
}

// interned is like string, for strings with few distinct values, such as function names.
func (d *decoder) interned(b []byte) string {
	for _, s := range d.recent {
		if s == string(b) {
			return s
		}
	}
	s := d.string(b)
	d.recent[d.oldest] = s
	d.oldest = (d.oldest + 1) % len(d.recent)
	return s
}

// countElement counts an element of a list inside a task, and reports whether it may be decoded.
func (d *decoder) countElement() bool {
	d.elements++
	d.useLibrary = d.useLibrary || d.elements > maxFields
	return !d.useLibrary
}

// appendVarints decodes a packed list.
func appendVarints[N integer](d *decoder, to []N, b []byte) []N {
	for len(b) > 0 {
		n, size := protowire.ConsumeVarint(b)
		if d.entries++; size < 0 || d.entries > maxEntries {
			d.useLibrary = true
			break
		}
		to, b = append(to, N(n)), b[size:]
	}
	return to
}

// appendFixed64s decodes a packed list.
func appendFixed64s(d *decoder, to []uint64, b []byte) []uint64 {
	if d.entries += len(b) / 8; len(b)%8 != 0 || d.entries > maxEntries {
		d.useLibrary = true
		return to
	}
	for ; len(b) > 0; b = b[8:] {
		to = append(to, binary.LittleEndian.Uint64(b))
	}
	return to
}

// entry decodes a map entry and adds it to the map.
func (d *decoder) entry(to *map[string]string, b []byte) {
	if d.entries++; d.entries > maxEntries {
		d.useLibrary = true
		return
	}
	var key, value string
	for len(b) > 0 {
		tag, _, v, rest := next(b)
		b = rest
		switch tag {
		case 1<<3 | bytes:
			key = d.string(v)
		case 2<<3 | bytes:
			value = d.string(v)
		default:
			d.useLibrary = true
			return
		}
	}
	if *to == nil {
		*to = map[string]string{}
	}
	(*to)[key] = value
}

// flat decodes a message without lists and maps with the library, and merges it into m.
func (d *decoder) flat(m proto.Message, b []byte) {
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(b, m); err != nil {
		d.useLibrary = true
	}
}

// orNew returns the message in a field, which it sets if that is nil.
func orNew[M any](field **M) *M {
	if *field == nil {
		*field = new(M)
	}
	return *field
}

// slab allocates messages in groups of 1, 4, and then 16.
type slab[M any] struct {
	free []M
	size int // of the last group
}

func (s *slab[M]) next() *M {
	if len(s.free) == 0 {
		s.size = min(max(4*s.size, 1), 16)
		s.free = make([]M, s.size)
	}
	m := &s.free[0]
	s.free = s.free[1:]
	return m
}

// reuse returns the message that the previous frame had at index i, cleared, or a new
// one.
func (s *slab[M]) reuse(previous []*M, i int) *M {
	if i >= len(previous) || previous[i] == nil {
		return s.next()
	}
	m := previous[i]
	*m = *new(M)
	return m
}
