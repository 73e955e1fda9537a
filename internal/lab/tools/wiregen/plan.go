package main

import (
	"slices"

	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// frame is an outermost message that carries many tasks.
type frame struct {
	name  protoreflect.FullName
	tasks protoreflect.Name // the list whose messages are allocated together
	reuse bool              // decoding overwrites the tasks and numbers of the previous frame
}

var frames = []frame{
	{"reparto.v1.SubmitStreamRequest", "tasks", true},
	{"reparto.v1.SubmitStreamResponse", "outcomes", true},
	{"reparto.v1.WorkRequest", "task_results", true},
	{"reparto.v1.WorkResponse", "assign_tasks", true},
	{"reparto.v1.EnqueueRequest", "tasks", false},
	{"reparto.v1.EnqueueResponse", "results", false},
	{"reparto.v1.EnqueueStreamRequest", "tasks", true},
	{"reparto.v1.EnqueueStreamResponse", "results", false},
	{"reparto.link.v1.Assign", "tasks", true},
	{"reparto.link.v1.Results", "results", true},
}

// rareFields are too rare to deserve code. The library handles a frame that has one.
var rareFields = []protoreflect.FullName{
	"reparto.v1.SubmitStreamResponse.limits",
	"reparto.v1.WorkRequest.register",
	"reparto.v1.WorkRequest.progress",
	"reparto.v1.WorkResponse.ack",
}

// frequentMessages get code although they are flat.
var frequentMessages = []protoreflect.FullName{"reparto.link.v1.Slots", "reparto.v1.OutputItem", "reparto.v1.Relayed"}

// errorMessage is written and read through internal/wire/error.go, which shares equal errors.
const errorMessage = "reparto.v1.Error"

// isInterned reports whether a string field has few distinct values.
func isInterned(f *protogen.Field) bool {
	return f.Parent.Desc.FullName() == errorMessage ||
		slices.Contains([]protoreflect.Name{"function", "owner", "principal", "worker_id"}, f.Desc.Name())
}

// shape is how a field is encoded and decoded.
type shape int

const (
	byLibrary   shape = iota // the library handles the whole frame if the field is set
	plainScalar              // a number, string or bytes that is omitted if it is zero
	optionalScalar
	oneofScalar
	stringMap
	numberList // packed
	textList   // of strings or bytes
	oneMessage
	oneofFlatMessage
	messageList
)

func shapeOf(f *protogen.Field) shape {
	d := f.Desc
	s, known := scalars[d.Kind()]
	switch {
	case slices.Contains(rareFields, d.FullName()):
		return byLibrary
	case d.IsMap():
		if d.MapKey().Kind() == protoreflect.StringKind && d.MapValue().Kind() == protoreflect.StringKind {
			return stringMap
		}
	case f.Message != nil:
		if inOneof(f) && !isRecursive(f) && !needsCode(f.Message) {
			return oneofFlatMessage
		}
		if inOneof(f) || isRecursive(f) { // the library limits the depth
			return byLibrary
		}
		if d.IsList() {
			return messageList
		}
		return oneMessage
	case !known:
	case d.IsPacked():
		if s.packed != "" {
			return numberList
		}
	case d.IsList():
		if s.wireType == "bytes" {
			return textList
		}
	case inOneof(f):
		return oneofScalar
	case !d.HasPresence():
		return plainScalar
	case d.Kind() != protoreflect.BytesKind:
		return optionalScalar
	}
	return byLibrary
}

func inOneof(f *protogen.Field) bool { return f.Oneof != nil && !f.Oneof.Desc.IsSynthetic() }

// isRecursive reports whether the message in a field may contain that field again.
func isRecursive(f *protogen.Field) bool {
	inside := []*protogen.Message{f.Message}
	for i := 0; i < len(inside); i++ {
		for _, other := range inside[i].Fields {
			if other.Message != nil && !slices.Contains(inside, other.Message) {
				inside = append(inside, other.Message)
			}
		}
	}
	return slices.Contains(inside, f.Parent)
}

// needsCode reports whether a nested message gets code of its own. The library handles flat
// ones, such as a Duration. It must not decode a list or a map whose entries were not counted.
func needsCode(m *protogen.Message) bool {
	return slices.Contains(frequentMessages, m.Desc.FullName()) || slices.ContainsFunc(m.Fields, func(f *protogen.Field) bool {
		return f.Desc.Cardinality() == protoreflect.Repeated || f.Message != nil && (isRecursive(f) || needsCode(f.Message))
	})
}

// scalar is the code for one kind of value. In write, %s is the value.
type scalar struct {
	wireType string // also the writer's method, except for strings
	write    string
	read     string // from the number n or the bytes v
	packed   string // the suffix of the functions for a packed list, if there are any
	hint     int    // the usual size of tag and value, without the content of a string
}

var scalars = map[protoreflect.Kind]scalar{
	protoreflect.BoolKind:    {"varint", "protowire.EncodeBool(%s)", "n != 0", "", 1},
	protoreflect.EnumKind:    {"varint", "uint64(%s)", "", "Varints", 1},
	protoreflect.Int32Kind:   {"varint", "uint64(%s)", "int32(n)", "Varints", 1},
	protoreflect.Uint32Kind:  {"varint", "uint64(%s)", "uint32(n)", "Varints", 1},
	protoreflect.Int64Kind:   {"varint", "uint64(%s)", "int64(n)", "Varints", 4},
	protoreflect.Uint64Kind:  {"varint", "%s", "n", "Varints", 4},
	protoreflect.Fixed64Kind: {"fixed64", "%s", "n", "Fixed64s", 9},
	protoreflect.DoubleKind:  {"fixed64", "math.Float64bits(%s)", "math.Float64frombits(n)", "", 9},
	protoreflect.StringKind:  {"bytes", "%s", "d.string(v)", "", 2},
	protoreflect.BytesKind:   {"bytes", "%s", "d.payload(v)", "", 2},
}
