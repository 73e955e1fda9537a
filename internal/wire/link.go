package wire

import (
	"slices"

	"google.golang.org/protobuf/proto"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/wire/entries"
)

// MarshalLink encodes a message between balancers. It must not contain unknown fields.
// The result overwrites buffer if it fits there.
func MarshalLink(buffer []byte, m *linkpb.Message) ([]byte, error) {
	var w writer
	var field uint64
	var hint int
	switch {
	case (m.Assign == nil) == (m.Results == nil):
		return proto.Marshal(m)
	case m.Assign != nil:
		field = 5
		hint = w.hintOfLinkAssign(m.Assign)
	default:
		field = 6
		hint = w.hintOfLinkResults(m.Results)
	}
	w.b = slices.Grow(buffer[:0], baseHint+hint)
	w.fixed64(1, m.Magic)
	at := w.open(field, hint)
	if m.Assign != nil {
		w.writeLinkAssign(m.Assign)
	} else {
		w.writeLinkResults(m.Results)
	}
	w.close(at, hint)
	if w.useLibrary {
		return proto.Marshal(m)
	}
	return w.b, nil
}

// LinkReader decodes messages between balancers, one after another. Of a message, only
// payloads, results, strings and failures may be kept when the next one is read.
type LinkReader struct {
	m       linkpb.Message
	assign  linkpb.Assign
	results linkpb.Results
}

// Unmarshal decodes a message, unless it has too many entries.
func (r *LinkReader) Unmarshal(b []byte) (*linkpb.Message, error) {
	r.m.Reset()
	if r.read(b) {
		return &r.m, nil
	}
	r.m.Reset()
	if err := entries.Check(r.m.ProtoReflect().Descriptor(), b); err != nil {
		return &r.m, err
	}
	return &r.m, proto.Unmarshal(b, &r.m)
}

// read returns false if the library must decode the message.
func (r *LinkReader) read(b []byte) bool {
	for len(b) > 0 {
		tag, n, v, rest := next(b)
		b = rest
		d := decoder{b: v}
		switch {
		case tag == 1<<3|fixed64:
			r.m.Magic = n
		case tag == 5<<3|bytes && r.m.Assign == nil:
			r.m.Assign = &r.assign
			d.readLinkAssign(&r.assign)
		case tag == 6<<3|bytes && r.m.Results == nil:
			r.m.Results = &r.results
			d.readLinkResults(&r.results)
		default:
			return false
		}
		if d.useLibrary {
			return false
		}
	}
	return true
}
