package entries

import (
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Small is the size up to which no message has too many entries, in bytes.
const Small = maxInList

// Check returns a *TooManyError if a message in protobuf's binary encoding has too many
// entries. It stops counting where the message is malformed, as the decoder will. It may be
// called concurrently.
func Check(of protoreflect.MessageDescriptor, encoded []byte) error {
	if len(encoded) <= Small {
		return nil
	}
	s := schemaOf(of)
	left := make([]int, len(s.counted))
	for i, f := range s.counted {
		left[i] = f.limit.forSize(len(encoded))
	}
	if f := s.top.count(encoded, left, protowire.DefaultRecursionLimit); f != nil {
		return &TooManyError{f.name, f.limit.forSize(len(encoded))}
	}
	return nil
}

// schema has the fields that Check looks at, of a message and of all messages in it.
type schema struct {
	top     message
	counted []*field // the lists and maps
}

// message has the lists, maps and messages among the fields of a message.
type message map[protowire.Number]*field

type field struct {
	name  string
	index int // in schema.counted; -1: it is a single message
	limit limit
	// packed is the size of each number if the list may be packed: 4, 8 or variable. Otherwise 0.
	packed int
	inside message // nil unless it holds messages
}

const variable = -1

var packedSize = map[protoreflect.Kind]int{
	protoreflect.Fixed32Kind: 4, protoreflect.Sfixed32Kind: 4, protoreflect.FloatKind: 4,
	protoreflect.Fixed64Kind: 8, protoreflect.Sfixed64Kind: 8, protoreflect.DoubleKind: 8,
	protoreflect.Int32Kind: variable, protoreflect.Uint32Kind: variable, protoreflect.Sint32Kind: variable,
	protoreflect.Int64Kind: variable, protoreflect.Uint64Kind: variable, protoreflect.Sint64Kind: variable,
	protoreflect.BoolKind: variable, protoreflect.EnumKind: variable,
}

var schemas sync.Map // protoreflect.MessageDescriptor to *schema

func schemaOf(d protoreflect.MessageDescriptor) *schema {
	if s, ok := schemas.Load(d); ok {
		return s.(*schema)
	}
	s := &schema{}
	s.top = s.add(d, map[protoreflect.FullName]message{})
	schemas.Store(d, s)
	return s
}

func (s *schema) add(d protoreflect.MessageDescriptor, known map[protoreflect.FullName]message) message {
	if m := known[d.FullName()]; m != nil {
		return m
	}
	m := message{}
	known[d.FullName()] = m
	for i := range d.Fields().Len() {
		of := d.Fields().Get(i)
		f := &field{name: string(of.Name()), index: -1}
		if of.Cardinality() == protoreflect.Repeated {
			f.index, f.limit, f.packed = len(s.counted), limitOf(of), packedSize[of.Kind()]
			s.counted = append(s.counted, f)
		}
		if of.Message() != nil {
			f.inside = s.add(of.Message(), known)
		}
		if f.index >= 0 || f.inside != nil {
			m[of.Number()] = f
		}
	}
	return m
}

// count subtracts the entries in b from left. It returns the first field that has too many.
func (m message) count(b []byte, left []int, depth int) *field {
	for len(m) > 0 && len(b) > 0 && depth > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		if tag < 0 {
			return nil
		}
		size := protowire.ConsumeFieldValue(number, kind, b[tag:])
		if size < 0 {
			return nil
		}
		f, value := m[number], b[tag:tag+size]
		if b = b[tag+size:]; f == nil {
			continue
		}
		n := 1
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
			if over := f.inside.count(value, left, depth-1); over != nil {
				return over
			}
			n = f.entriesIn(value)
		}
		if f.index >= 0 {
			if left[f.index] -= n; left[f.index] < 0 {
				return f
			}
		}
	}
	return nil
}

// entriesIn returns the number of entries in a value that has a length.
func (f *field) entriesIn(value []byte) (n int) {
	switch f.packed {
	case 0:
		return 1
	case variable:
		for _, c := range value {
			n += int(^c >> 7) // the last byte of a number
		}
		return n
	}
	return len(value) / f.packed
}
