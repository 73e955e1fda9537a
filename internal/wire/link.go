package wire

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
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
	case m.Assign != nil:
		field = 5
		hint = 2*baseHint + 8*len(m.Assign.Acked) + baseHint*len(m.Assign.Cancels)
		for _, t := range m.Assign.Tasks {
			hint += taskHint + hintOfLinkTask(t)
		}
	case m.Results != nil:
		field = 6
		hint = 2*baseHint + baseHint*(len(m.Results.Returned)+len(m.Results.Lost)+len(m.Results.Progress)+len(m.Results.Slots))
		for _, r := range m.Results.Results {
			hint += taskHint + hintOfLinkResult(r)
		}
	default:
		return proto.Marshal(m)
	}
	w.b = slices.Grow(buffer[:0], hint)
	w.fixed(1, m.Magic)
	at := w.open(field, hint)
	if m.Assign != nil {
		w.linkAssign(m.Assign)
	} else {
		w.linkResults(m.Results)
	}
	w.close(at, hint)
	if w.useLibrary {
		return proto.Marshal(m)
	}
	return w.b, nil
}

func (w *writer) linkAssign(m *linkpb.Assign) {
	w.varint(1, m.Conversation)
	w.varint(2, m.Number)
	w.varint(3, uint64(m.Offer))
	for _, t := range m.Tasks {
		hint := hintOfLinkTask(t)
		at := w.open(4, hint)
		w.linkTask(t)
		w.close(at, hint)
	}
	for _, c := range m.Cancels {
		putMessage(w, 5, c)
	}
	if n := 8 * len(m.Acked); n > 0 {
		w.length(6, n)
		for _, t := range m.Acked {
			w.b = protowire.AppendFixed64(w.b, t)
		}
	}
	w.bool(7, m.Answer)
}

func hintOfLinkTask(t *linkpb.Task) int {
	return 36 + len(t.TaskId) + len(t.Function) + len(t.Principal) + len(t.Payload) + len(t.Key) + hintOfMap(t.Metadata)
}

func (w *writer) linkTask(t *linkpb.Task) {
	w.string(1, t.TaskId)
	w.varint(2, uint64(t.Attempt))
	w.fixed(3, t.Token)
	w.string(4, t.Function)
	w.bytes(5, t.Payload)
	w.entries(6, t.Metadata)
	w.string(7, t.Principal)
	w.varint(8, uint64(t.Priority))
	w.varint(9, uint64(t.RemainingUs))
	w.varint(10, uint64(t.AttemptRemainingUs))
	w.varint(11, uint64(t.Journal))
	putMessage(w, 12, t.PayloadBlob)
	w.bool(13, t.TakesBlob)
	w.highString(30, t.Key)
}

func (w *writer) linkResults(m *linkpb.Results) {
	w.varint(1, m.Conversation)
	w.varint(2, m.Number)
	w.varint(3, m.Seen)
	for _, r := range m.Results {
		hint := hintOfLinkResult(r)
		at := w.open(4, hint)
		w.linkResult(r)
		w.close(at, hint)
	}
	for _, r := range m.Returned {
		putMessage(w, 5, r)
	}
	for _, l := range m.Lost {
		putMessage(w, 6, l)
	}
	for _, p := range m.Progress {
		putMessage(w, 7, p)
	}
	for _, s := range m.Slots {
		at := w.open(8, baseHint)
		w.varint(1, uint64(s.Offer))
		w.varint(2, uint64(s.Free))
		w.varint(3, uint64(s.Running))
		w.close(at, baseHint)
	}
}

func hintOfLinkResult(r *linkpb.Result) int {
	return 22 + len(r.TaskId) + len(r.WorkerId) + len(r.Output) + hintOfMap(r.Metadata)
}

func (w *writer) linkResult(r *linkpb.Result) {
	w.string(1, r.TaskId)
	w.varint(2, uint64(r.Attempt))
	w.fixed(3, r.Token)
	w.varint(4, uint64(r.Offer))
	w.string(5, r.WorkerId)
	w.bytes(6, r.Output)
	putMessage(w, 7, r.Failure)
	putMessage(w, 8, r.OutputBlob)
	w.resultMetadata(r.Metadata)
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
			d.linkAssign(&r.assign)
		case tag == 6<<3|bytes && r.m.Results == nil:
			r.m.Results = &r.results
			d.linkResults(&r.results)
		default:
			return false
		}
		if d.useLibrary {
			return false
		}
	}
	return true
}

func (d *decoder) linkAssign(m *linkpb.Assign) {
	previous := m.Tasks[:cap(m.Tasks)]
	m.Conversation, m.Number, m.Offer, m.Answer = 0, 0, 0, false
	m.Tasks, m.Cancels, m.Acked = m.Tasks[:0], nil, m.Acked[:0]
	var fresh slab[linkpb.Task]
	for d.more() {
		tag, n, v := d.field()
		switch tag {
		case 1<<3 | varint:
			m.Conversation = n
		case 2<<3 | varint:
			m.Number = n
		case 3<<3 | varint:
			m.Offer = uint32(n)
		case 4<<3 | bytes:
			t := fresh.reuse(previous, len(m.Tasks))
			d.setTaskSize(v)
			d.linkTask(t, v)
			m.Tasks = append(m.Tasks, t)
		case 5<<3 | bytes:
			var c *linkpb.Cancel
			mergeMessage(d, &c, v)
			m.Cancels = append(m.Cancels, c)
		case 6<<3 | bytes:
			for ; len(v) >= 8 && len(m.Acked) < maxEntries; v = v[8:] {
				m.Acked = append(m.Acked, binary.LittleEndian.Uint64(v))
			}
			d.useLibrary = d.useLibrary || len(v) > 0
		case 7<<3 | varint:
			m.Answer = n != 0
		default:
			d.useLibrary = true
			return
		}
	}
}

func (d *decoder) linkTask(t *linkpb.Task, b []byte) {
	for len(b) > 0 {
		tag, n, v, rest := next(b)
		switch tag {
		case 1<<3 | bytes:
			t.TaskId = d.string(v)
		case 2<<3 | varint:
			t.Attempt = int32(n)
		case 3<<3 | fixed64:
			t.Token = n
		case 4<<3 | bytes:
			t.Function = d.interned(v)
		case 5<<3 | bytes:
			t.Payload = d.payload(v)
		case 6<<3 | bytes:
			d.entry(&t.Metadata, v)
		case 7<<3 | bytes:
			t.Principal = d.interned(v)
		case 8<<3 | varint:
			t.Priority = int32(n)
		case 9<<3 | varint:
			t.RemainingUs = int64(n)
		case 10<<3 | varint:
			t.AttemptRemainingUs = int64(n)
		case 11<<3 | varint:
			t.Journal = uint32(n)
		case 12<<3 | bytes:
			mergeMessage(d, &t.PayloadBlob, v)
		case 13<<3 | varint:
			t.TakesBlob = n != 0
		case 30<<3 | bytes:
			t.Key, rest = d.highString(b)
		default:
			d.useLibrary = true
			return
		}
		b = rest
	}
}

func (d *decoder) linkResults(m *linkpb.Results) {
	previous := m.Results[:cap(m.Results)]
	m.Conversation, m.Number, m.Seen = 0, 0, 0
	m.Results, m.Returned, m.Lost, m.Progress, m.Slots = m.Results[:0], nil, nil, nil, nil
	var fresh slab[linkpb.Result]
	for d.more() {
		tag, n, v := d.field()
		switch tag {
		case 1<<3 | varint:
			m.Conversation = n
		case 2<<3 | varint:
			m.Number = n
		case 3<<3 | varint:
			m.Seen = n
		case 4<<3 | bytes:
			r := fresh.reuse(previous, len(m.Results))
			d.setTaskSize(v)
			d.linkResult(r, v)
			m.Results = append(m.Results, r)
		case 5<<3 | bytes:
			m.Returned = appendMessage(d, m.Returned, v)
		case 6<<3 | bytes:
			m.Lost = appendMessage(d, m.Lost, v)
		case 7<<3 | bytes:
			m.Progress = appendMessage(d, m.Progress, v)
		case 8<<3 | bytes:
			m.Slots = append(m.Slots, d.linkSlots(v))
		default:
			d.useLibrary = true
			return
		}
	}
}

func (d *decoder) linkSlots(b []byte) *linkpb.Slots {
	s := &linkpb.Slots{}
	for len(b) > 0 {
		tag, n, _, rest := next(b)
		b = rest
		switch tag {
		case 1<<3 | varint:
			s.Offer = uint32(n)
		case 2<<3 | varint:
			s.Free = int32(n)
		case 3<<3 | varint:
			s.Running = int32(n)
		default:
			d.useLibrary = true
			return s
		}
	}
	return s
}

// appendMessage decodes a rare kind of message with the library.
func appendMessage[M any, P interface {
	*M
	proto.Message
}](d *decoder, to []P, b []byte) []P {
	var m *M
	mergeMessage[M, P](d, &m, b)
	return append(to, P(m))
}

func (d *decoder) linkResult(r *linkpb.Result, b []byte) {
	for len(b) > 0 {
		field := b
		tag, n, v, rest := next(b)
		b = rest
		switch tag {
		case 1<<3 | bytes:
			r.TaskId = d.string(v)
		case 2<<3 | varint:
			r.Attempt = int32(n)
		case 3<<3 | fixed64:
			r.Token = n
		case 4<<3 | varint:
			r.Offer = uint32(n)
		case 5<<3 | bytes:
			r.WorkerId = d.interned(v)
		case 6<<3 | bytes:
			r.Output = d.payload(v)
		case 7<<3 | bytes:
			mergeMessage(d, &r.Failure, v)
		case 8<<3 | bytes:
			mergeMessage(d, &r.OutputBlob, v)
		default:
			b = d.resultMetadata(&r.Metadata, field)
		}
	}
}
