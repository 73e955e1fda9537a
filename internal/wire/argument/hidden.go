package argument

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"
)

// hiddenError refuses a hidden struct.
type hiddenError struct {
	hidden reflect.Type
	field  string // as in place
	isRead bool   // as in place
}

func (e *hiddenError) Error() string {
	remedy := "begin their names with a capital letter, or give the type the methods MarshalJSON and UnmarshalJSON"
	if !e.isRead && implementsAny(reflect.PointerTo(e.hidden), marshalers) {
		remedy = "JSON can't call its method here, so use a pointer to it"
	}
	if e.field == "" {
		return fmt.Sprintf("%v has only unexported fields, so it would arrive empty: %s", e.hidden, remedy)
	}
	return fmt.Sprintf(`%v has only unexported fields, so %s would arrive empty: %s; to leave the field out, tag it json:"-"`,
		e.hidden, e.field, remedy)
}

var (
	marshalers = []reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[jsonv2.MarshalerTo](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextAppender](),
	}
	unmarshalers = []reflect.Type{
		reflect.TypeFor[json.Unmarshaler](), reflect.TypeFor[jsonv2.UnmarshalerFrom](),
		reflect.TypeFor[encoding.TextUnmarshaler](),
	}
)

func implementsAny(t reflect.Type, interfaces []reflect.Type) bool {
	return slices.ContainsFunc(interfaces, t.Implements)
}

// place is where a part of a value is.
type place struct {
	// field is the innermost field around the part, such as "shop.Order.Amount"; empty if there is none.
	field string
	// isChecked is false inside a field that another module declares. There, only the program's own types are
	// refused, as in sql.Null[Money].
	isChecked bool
	// isRead says that the value is decoded. Otherwise it is encoded.
	isRead bool
	// isAddressable says that JSON calls the part's methods that have pointer receivers.
	isAddressable bool
	// isMixin says that the part is an embedded struct of an unexported type. Only its promoted fields count.
	isMixin bool
	// depth counts the values around the part.
	depth int
}

// The places of a whole value.
var (
	written = place{isChecked: true}
	read    = place{isChecked: true, isRead: true}
)

// elementOf returns the place of what a pointer, an interface or a collection holds.
func (p place) elementOf(kind reflect.Kind) place {
	if kind != reflect.Array {
		p.isAddressable = kind == reflect.Pointer || kind == reflect.Slice
	}
	return p
}

// isExempt reports whether a type reads or writes its own JSON, or has no data in its unexported fields.
func (p place) isExempt(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	if t.PkgPath() == "sync" || pointer.Implements(reflect.TypeFor[proto.Message]()) {
		return true
	}
	if p.isRead {
		return implementsAny(pointer, unmarshalers)
	}
	return implementsAny(t, marshalers) || p.isAddressable && implementsAny(pointer, marshalers)
}

// refusal returns the error for a struct at this place, without regard to the types of its fields; nil if it passes.
func (p place) refusal(t reflect.Type) *hiddenError {
	if p.isMixin || !hidesAllFields(t) {
		return nil
	}
	if !p.isChecked && !p.ownsFields(t) {
		return nil
	}
	return &hiddenError{t, p.field, p.isRead}
}

// ownsFields reports whether the program's own module declares the fields of a struct.
func (p place) ownsFields(t reflect.Type) bool {
	for field := range t.Fields() {
		if field.PkgPath != "" { // also right for "type Output s3.PutObjectOutput"
			return isOwn(field.PkgPath)
		}
	}
	if t.PkgPath() == "" {
		return p.isChecked
	}
	return isOwn(t.PkgPath())
}

// fields yields the fields of a struct that JSON encodes, with their places.
func (p place) fields(t reflect.Type) iter.Seq2[reflect.StructField, place] {
	return func(yield func(reflect.StructField, place) bool) {
		inner := p
		inner.isChecked = p.ownsFields(t)
		for field := range t.Fields() {
			inner.isMixin = field.Anonymous && !field.IsExported()
			inner.field = t.String() + "." + field.Name
			isEncoded := (field.IsExported() || inner.isMixin) && field.Tag.Get("json") != "-"
			if isEncoded && !yield(field, inner) {
				return
			}
		}
	}
}

func hidesAllFields(t reflect.Type) (hides bool) {
	for _, field := range reflect.VisibleFields(t) {
		switch {
		case isLockOrBlank(field), len(field.Index) > 1 && isLockOrBlank(t.Field(field.Index[0])):
		case field.IsExported():
			return false
		case field.Type.Size() > 0:
			hides = true
		}
	}
	return hides
}

func isLockOrBlank(field reflect.StructField) bool {
	t := field.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return field.Name == "_" || t.PkgPath() == "sync"
}

// typeSearch is one search through a type.
type typeSearch struct {
	// seen has the types that the search has reached, since a type may contain itself.
	seen         map[typeAt]bool
	hasInterface bool
}

type typeAt struct {
	t reflect.Type
	place
}

// find returns the first hidden struct that a type can hold, or nil.
func (s *typeSearch) find(t reflect.Type, p place) *hiddenError {
	visit := typeAt{t, p}
	visit.field = ""
	if s.seen[visit] || p.isExempt(t) {
		return nil
	}
	s.seen[visit] = true
	switch t.Kind() {
	case reflect.Interface:
		s.hasInterface = true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return s.find(t.Elem(), p.elementOf(t.Kind()))
	case reflect.Struct:
		if hidden := p.refusal(t); hidden != nil {
			return hidden
		}
		for field, inner := range p.fields(t) {
			if hidden := s.find(field.Type, inner); hidden != nil {
				return hidden
			}
		}
	}
	return nil
}

// maxDepth ends the search in a cycle that JSON does not follow, as through a field that another one shadows.
const maxDepth = 1000

// findInValue returns the first hidden struct that a value holds, or nil.
func findInValue(v reflect.Value, p place) *hiddenError {
	p.depth++
	if !v.IsValid() || p.depth > maxDepth || !hasParts(v.Kind()) || p.isExempt(v.Type()) {
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return findInValue(v.Elem(), p.elementOf(v.Kind()))
	case reflect.Struct:
		if hidden := p.refusal(v.Type()); hidden != nil {
			return hidden
		}
		for field, inner := range p.fields(v.Type()) {
			if hidden := findInValue(v.Field(field.Index[0]), inner); hidden != nil {
				return hidden
			}
		}
		return nil
	}
	if !hasParts(v.Type().Elem().Kind()) {
		return nil
	}
	for _, element := range v.Seq2() {
		if hidden := findInValue(element, p.elementOf(v.Kind())); hidden != nil {
			return hidden
		}
	}
	return nil
}

func hasParts(kind reflect.Kind) bool {
	switch kind {
	case reflect.Pointer, reflect.Interface, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return true
	}
	return false
}
