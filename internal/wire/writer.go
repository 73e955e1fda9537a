package wire

import (
	"unicode/utf8"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// writer encodes one message. If it sets useLibrary, the library encodes the message
// instead.
type writer struct {
	b          []byte
	useLibrary bool
	share      bool     // do not copy large payloads
	shared     []shared // in the order of the message
	last       encodedError
	hinted     errorHint
}

// shared is a payload that is not copied into the message's buffer. It is sent after the
// first at bytes of that buffer.
type shared struct {
	at      int
	payload []byte
}

// minShared is the smallest payload, in bytes, that is sent without copying it.
const minShared = 8 << 10

func isShared(payload []byte) bool { return len(payload) >= minShared }

// Hints are approximate sizes in bytes.
const (
	baseHint   = 64 // of a frame with few small fields
	taskHint   = 8  // what a task may need beyond its own hint
	flatHint   = 16 // of a message that the library encodes, such as a Timestamp
	numberHint = 10 // of a number in a list
)

func hintOfMap(m map[string]string) int {
	if len(m) == 0 { // the common case; ranging over a map is slow even if it is nil
		return 0
	}
	n := 0
	for k, v := range m {
		n += len(k) + len(v) + 12
	}
	return n
}

func (w *writer) varint(field, v uint64) { w.number(field<<3|varint, v) }

// number writes a tag and a varint.
func (w *writer) number(tag, v uint64) {
	switch {
	case tag|v < 0x80:
		w.b = append(w.b, byte(tag), byte(v))
	case tag < 0x80:
		w.b = protowire.AppendVarint(append(w.b, byte(tag)), v)
	default:
		w.b = protowire.AppendVarint(protowire.AppendVarint(w.b, tag), v)
	}
}

func (w *writer) fixed64(field, v uint64) {
	if tag := field<<3 | fixed64; tag < 0x80 {
		w.b = append(w.b, byte(tag))
	} else {
		w.b = protowire.AppendVarint(w.b, tag)
	}
	w.b = protowire.AppendFixed64(w.b, v)
}

func (w *writer) bytes(field uint64, v []byte) {
	if tag := field<<3 | bytes; tag|uint64(len(v)) < 0x80 { // as in string
		w.b = append(append(w.b, byte(tag), byte(len(v))), v...)
		return
	}
	w.length(field, len(v))
	if w.share && isShared(v) {
		w.shared = append(w.shared, shared{len(w.b), v})
		return
	}
	w.b = append(w.b, v...)
}

func (w *writer) string(field uint64, v string) {
	w.useLibrary = w.useLibrary || !utf8.ValidString(v)
	if tag := field<<3 | bytes; tag|uint64(len(v)) < 0x80 { // saves a call for most strings
		w.b = append(append(w.b, byte(tag), byte(len(v))), v...)
		return
	}
	w.length(field, len(v))
	w.b = append(w.b, v...)
}

// length writes the tag and the length of a field of n bytes.
func (w *writer) length(field uint64, n int) { w.number(field<<3|bytes, uint64(n)) }

// open begins an embedded message of about hint bytes. It returns the position of the
// content, for close.
func (w *writer) open(field uint64, hint int) (at int) {
	w.length(field, hint)
	return len(w.b)
}

// close writes the length of the embedded message that began at the given position. If
// the length takes more or fewer bytes than the hint did, the content is moved.
func (w *writer) close(at, hint int) {
	n := len(w.b) - at
	first := len(w.shared)
	for ; first > 0 && w.shared[first-1].at > at; first-- {
		n += len(w.shared[first-1].payload)
	}
	if n < 0x80 && hint < 0x80 {
		w.b[at-1] = byte(n)
		return
	}
	reserved, want := protowire.SizeVarint(uint64(hint)), protowire.SizeVarint(uint64(n))
	begin := at - reserved
	end := len(w.b)
	if want > reserved {
		w.b = append(w.b, make([]byte, want-reserved)...)
	}
	if want != reserved {
		copy(w.b[begin+want:], w.b[at:end])
		w.b = w.b[:end+want-reserved]
		for i := range w.shared[first:] {
			w.shared[first+i].at += want - reserved
		}
	}
	protowire.AppendVarint(w.b[:begin], uint64(n))
}

// buffers returns the encoded message. own is the buffer that w.b lies in.
func (w *writer) buffers(own mem.Buffer) mem.BufferSlice {
	if len(w.shared) == 0 {
		return mem.BufferSlice{own}
	}
	defer own.Free() // its slices hold references
	all := make(mem.BufferSlice, 0, 2*len(w.shared)+1)
	from := 0
	for _, s := range w.shared {
		all = append(all, own.Slice(from, s.at), mem.SliceBuffer(s.payload))
		from = s.at
	}
	if from < len(w.b) {
		all = append(all, own.Slice(from, len(w.b)))
	}
	return all
}

func (w *writer) entries(field uint64, m map[string]string) {
	for k, v := range m {
		hint := len(k) + len(v) + 4
		at := w.open(field, hint)
		w.string(1, k)
		w.string(2, v)
		w.close(at, hint)
	}
}

// integer is a number or an enum.
type integer interface {
	~int32 | ~int64 | ~uint32 | ~uint64
}

// putVarints writes a packed list.
func putVarints[N integer](w *writer, field uint64, list []N) {
	at := w.open(field, len(list))
	for _, v := range list {
		w.b = protowire.AppendVarint(w.b, uint64(v))
	}
	w.close(at, len(list))
}

// putFixed64s writes a packed list.
func putFixed64s(w *writer, field uint64, list []uint64) {
	w.length(field, 8*len(list))
	for _, v := range list {
		w.b = protowire.AppendFixed64(w.b, v)
	}
}

// flat encodes a message without lists and maps with the library.
func (w *writer) flat(field uint64, m proto.Message) {
	at := w.open(field, flatHint)
	b, err := proto.MarshalOptions{}.MarshalAppend(w.b, m)
	w.b, w.useLibrary = b, w.useLibrary || err != nil
	w.close(at, flatHint)
}
