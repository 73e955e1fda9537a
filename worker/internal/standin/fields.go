package standin

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"reparto/worker/internal/failure"
)

var errorType = reflect.TypeFor[error]()

// writable returns a field of an addressable struct, also an unexported one. An error type often has only those,
// and its own package reads them.
func writable(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem()
}

// secretNames are the fields that a copy leaves out, in lower case and without underscores. The manual lists them.
var secretNames = []string{
	"header", "headers", "hdrs", "httpheaders", "rawheaders", "requestheaders", "responseheaders",
	"initialmetadata", "trailingmetadata", "cookie", "cookies", "setcookie",
	"password", "passwd", "secret", "clientsecret", "credentials", "authorization",
	"apikey", "accesstoken", "refreshtoken", "privatekey", "dsn", "connstring", "connectionstring",
	"requestbody", "requestbodyvalues", "requestdata", "requestpayload",
	"request", "req",
}

// secretTypes are left out under any name, also behind pointers and in slices.
var secretTypes = []string{"http.Header", "http.Cookie", "http.Request", "metadata.MD"}

// secret reports whether a field must not be stored. A number, such as a code, is no secret.
func secret(name string, t reflect.Type) bool {
	if t.Kind() <= reflect.Float64 {
		return false
	}
	name = strings.ToLower(strings.ReplaceAll(name, "_", ""))
	return slices.Contains(secretNames, name) || slices.Contains(secretTypes, strings.TrimLeft(t.String(), "[]*"))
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
			if !field.IsExported() || secret(field.Name, field.Type) || !plain(field.Type, depth+1) {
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
	keep := func(key string, value reflect.Value) {
		encoded, err := json.Marshal(value.Interface())
		if err != nil || len(key)+len(encoded) > room {
			partial = true
			return
		}
		room -= len(key) + len(encoded)
		fields[key] = encoded
	}
	keys, values := parts(v)
	var structs []int // their fields get the room that is left
	for i, value := range values {
		switch {
		case value.IsZero():
		case value.Type() == errorType && len(failure.Causes(err)) == 1:
			fields[keys[i]] = json.RawMessage("null")
		case keys[i] != "" && secret(keys[i], value.Type()):
			partial = true
		case plain(value.Type(), 0):
			keep(keys[i], value)
		default:
			partial, structs = true, append(structs, i)
		}
	}
	for _, i := range structs {
		innerFields(keys[i], values[i], keep)
	}
	return fields, partial
}

// innerFields passes the exported plain fields of a struct to keep, such as the status of a response.
func innerFields(path string, v reflect.Value, keep func(string, reflect.Value)) {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		return
	}
	for _, field := range reflect.VisibleFields(v.Type()) {
		if !field.IsExported() || field.Anonymous || secret(field.Name, field.Type) || !plain(field.Type, 0) {
			continue
		}
		if value, err := v.FieldByIndexErr(field.Index); err == nil && !value.IsZero() {
			keep(path+"."+field.Name, value)
		}
	}
}

// fieldAt returns the field of a struct at a path, and makes the structs on the way. It is invalid if there is none.
func fieldAt(v reflect.Value, path string) reflect.Value {
	for name := range strings.SplitSeq(path, ".") {
		v = pointee(v)
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		field, exists := v.Type().FieldByName(name)
		if !exists {
			return reflect.Value{}
		}
		for _, index := range field.Index {
			v = writable(pointee(v).Field(index))
		}
	}
	return v
}

// pointee is reflect.Indirect, but first makes the value of a nil pointer.
func pointee(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return reflect.Indirect(v)
}

// build returns an error of type t with the saved fields, and whether it has all that the original had.
func (n *node) build(t reflect.Type, causes []error) (_ reflect.Value, whole bool) {
	built := reflect.New(t).Elem()
	content := pointee(built)
	whole = !n.Partial
	for path, encoded := range n.Fields {
		value := content
		if path != "" {
			value = fieldAt(content, path)
		}
		switch {
		case !value.IsValid():
		case value.Type() == errorType && len(causes) == 1:
			value.Set(reflect.ValueOf(causes[0]))
		case json.Unmarshal(encoded, value.Addr().Interface()) != nil:
			whole = false
		}
	}
	return built, whole
}
