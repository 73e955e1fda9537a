package testkit

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// FillMessage is Fill for a message of the contract. It sets only the fields for whose path, such
// as "tasks.backoff.initial", it gets true from include. Of a oneof, the last included member wins.
func FillMessage(m proto.Message, include func(path string) bool) {
	f := messageFiller{include: include}
	f.fill(m.ProtoReflect(), "", nil)
}

// FieldPaths returns the path of each field of m, at any depth.
func FieldPaths(m proto.Message) (paths []string) {
	FillMessage(m.ProtoReflect().New().Interface(), func(path string) bool {
		if !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
		return true
	})
	return paths
}

// Only returns the argument of FillMessage that sets one field and the messages around it.
func Only(path string) func(string) bool {
	return func(other string) bool { return strings.HasPrefix(path+".", other+".") }
}

type messageFiller struct {
	include func(path string) bool
	n       int // values so far
}

// fill leaves a message empty if it is inside one of its own type.
func (f *messageFiller) fill(m protoreflect.Message, parent string, inside []protoreflect.FullName) {
	if slices.Contains(inside, m.Descriptor().FullName()) {
		return
	}
	inside = append(inside, m.Descriptor().FullName())
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		path := strings.TrimPrefix(parent+"."+string(field.Name()), ".")
		value := func(of protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
			if of.Message() == nil {
				return f.scalar(of, empty)
			}
			f.fill(empty.Message(), path, inside)
			return empty
		}
		switch {
		case !f.include(path):
		case field.IsMap():
			entries := m.Mutable(field).Map()
			for range 2 {
				key := f.scalar(field.MapKey(), field.MapKey().Default())
				entries.Set(key.MapKey(), value(field.MapValue(), entries.NewValue()))
			}
		case field.IsList():
			for list := m.Mutable(field).List(); list.Len() < 2; {
				list.Append(value(field, list.NewElement()))
			}
		default:
			m.Set(field, value(field, m.NewField(field)))
		}
	}
}

// scalar returns the next value of the type of zero.
func (f *messageFiller) scalar(field protoreflect.FieldDescriptor, zero protoreflect.Value) protoreflect.Value {
	f.n++
	text := fmt.Sprint(field.Name(), "-", f.n)
	for _, v := range []any{
		true, text, []byte(text), protoreflect.EnumNumber(1),
		int32(f.n), int64(f.n), uint32(f.n), uint64(f.n), float32(f.n), float64(f.n),
	} {
		if reflect.TypeOf(v) == reflect.TypeOf(zero.Interface()) {
			return protoreflect.ValueOf(v)
		}
	}
	panic(fmt.Sprintf("%s has no scalar type", field.FullName()))
}

// UnsetFields returns the path of each field of m that is not set, except for the paths in except.
// It does not look into lists, maps and well-known types.
func UnsetFields(m proto.Message, except ...string) []string {
	return unsetFields(m.ProtoReflect(), "", except)
}

func unsetFields(m protoreflect.Message, parent string, except []string) (paths []string) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch path := parent + string(field.Name()); {
		case slices.Contains(except, path):
		case !m.Has(field):
			paths = append(paths, path)
		case field.Message() != nil && !field.IsList() && !field.IsMap() && field.Message().ParentFile().Package() != "google.protobuf":
			paths = append(paths, unsetFields(m.Get(field).Message(), path+".", except)...)
		}
	}
	return paths
}
