package standin

import (
	"encoding/json"
	"reflect"
	"strings"
	"unsafe"
)

var errorType = reflect.TypeFor[error]()

// writable returns a field of an addressable struct, also an unexported one. An error type often has only those,
// and its own package reads them.
func writable(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem()
}

// plain reports whether a type has only texts, numbers and truth values, without pointers to follow.
func plain(t reflect.Type, depth int) bool {
	switch kind := t.Kind(); {
	case depth > 4:
		return false
	case kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		return plain(t.Elem(), depth+1)
	case kind == reflect.Pointer:
		return t.Elem().Kind() != reflect.Struct && plain(t.Elem(), depth+1)
	case kind == reflect.Struct:
		for field := range t.Fields() {
			if !field.IsExported() || !plain(field.Type, depth+1) {
				return t.PkgPath() == "time"
			}
		}
		return true
	default:
		return kind == reflect.String || reflect.Bool <= kind && kind <= reflect.Float64
	}
}

// parts returns the fields of an addressable struct by their names, or any other value under "".
func parts(v reflect.Value) (keys []string, values []reflect.Value) {
	if v.Kind() != reflect.Struct {
		return []string{""}, []reflect.Value{v}
	}
	for field, value := range v.Fields() {
		keys = append(keys, field.Name)
		values = append(values, writable(value))
	}
	return keys, values
}

// fieldsOf returns the small plain fields of an error. A field that has its cause is saved as null.
func fieldsOf(err error) (fields map[string]json.RawMessage, partial bool) {
	original := reflect.Indirect(reflect.ValueOf(err))
	if name := original.Type().String(); strings.HasPrefix(name, "errors.") || strings.HasPrefix(name, "fmt.") {
		return nil, false // nobody can name these types
	}
	v := reflect.New(original.Type()).Elem()
	v.Set(original)
	fields = map[string]json.RawMessage{}
	room := maxFieldsLen
	keys, values := parts(v)
	for i, value := range values {
		switch {
		case value.IsZero():
		case value.Type() == errorType && len(Causes(err)) == 1:
			fields[keys[i]] = json.RawMessage("null")
		case !plain(value.Type(), 0):
			partial = true
		default:
			encoded, err := json.Marshal(value.Interface())
			if err != nil || len(keys[i])+len(encoded) > room {
				partial = true
				continue
			}
			room -= len(keys[i]) + len(encoded)
			fields[keys[i]] = encoded
		}
	}
	return fields, partial
}

// build returns an error of type t with the saved fields, and whether it has all that the original had.
func (n *node) build(t reflect.Type, causes []error) (_ reflect.Value, whole bool) {
	built := reflect.New(t).Elem()
	if t.Kind() == reflect.Pointer {
		built.Set(reflect.New(t.Elem()))
	}
	whole = !n.Partial
	keys, values := parts(reflect.Indirect(built))
	for i, value := range values {
		encoded, saved := n.Fields[keys[i]]
		switch {
		case !saved:
		case value.Type() == errorType && len(causes) == 1:
			value.Set(reflect.ValueOf(causes[0]))
		case json.Unmarshal(encoded, value.Addr().Interface()) != nil:
			whole = false
		}
	}
	return built, whole
}
