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

// Hints are approximate sizes in bytes. baseHint is the size of a message with few small
// fields; taskHint is what a task may need beyond its own hint.
const (
	baseHint = 64
	taskHint = 8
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

// tag writes the tag of a field with a number below 16.
func (w *writer) tag(field, kind uint64) { w.b = append(w.b, byte(field<<3|kind)) }

func (w *writer) varint(field, v uint64) {
	switch {
	case v == 0:
	case v < 0x80:
		w.b = append(w.b, byte(field<<3|varint), byte(v))
	default:
		w.tag(field, varint)
		w.b = protowire.AppendVarint(w.b, v)
	}
}

func (w *writer) bool(field uint64, v bool) {
	if v {
		w.varint(field, 1)
	}
}

func (w *writer) fixed(field, v uint64) {
	if v != 0 {
		w.tag(field, fixed64)
		w.b = protowire.AppendFixed64(w.b, v)
	}
}

func (w *writer) bytes(field uint64, v []byte) {
	if len(v) == 0 {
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
	if v != "" {
		w.text(field, v)
	}
}

func (w *writer) text(field uint64, v string) {
	w.useLibrary = w.useLibrary || !utf8.ValidString(v)
	w.length(field, len(v))
	w.b = append(w.b, v...)
}

// highString is string for a field with a number from 16 to 31, whose tag takes two bytes.
func (w *writer) highString(field uint64, v string) {
	if v != "" {
		w.highText(field, v)
	}
}

func (w *writer) highText(field uint64, v string) {
	w.useLibrary = w.useLibrary || !utf8.ValidString(v)
	w.b = protowire.AppendString(protowire.AppendVarint(w.b, field<<3|bytes), v)
}

// length writes the tag and the length of a field of n bytes.
func (w *writer) length(field uint64, n int) {
	if n < 0x80 {
		w.b = append(w.b, byte(field<<3|bytes), byte(n))
		return
	}
	w.tag(field, bytes)
	w.b = protowire.AppendVarint(w.b, uint64(n))
}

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
	if len(m) == 0 {
		return
	}
	for k, v := range m {
		hint := len(k) + len(v) + 4
		at := w.open(field, hint)
		w.text(1, k)
		w.text(2, v)
		w.close(at, hint)
	}
}

// putMessage encodes a rare kind of message with the library. It writes nothing if m is
// nil.
func putMessage[M any, P interface {
	*M
	proto.Message
}](w *writer, field uint64, m P) {
	if m == nil {
		return
	}
	at := w.open(field, baseHint)
	b, err := proto.MarshalOptions{}.MarshalAppend(w.b, m)
	w.b, w.useLibrary = b, w.useLibrary || err != nil
	w.close(at, baseHint)
}
