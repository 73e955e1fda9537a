package steps

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"google.golang.org/protobuf/proto"
)

// losses compares a value with what its JSON decodes to.
type losses struct {
	// first describes the first loss; empty if there is none.
	first string
	// rounds means that a number inside an interface has lost digits.
	rounds bool
	// path has the fields around the part that is being compared.
	path []string
}

var (
	marshaler     = reflect.TypeFor[json.Marshaler]()
	textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()
	message       = reflect.TypeFor[proto.Message]()
)

func (l *losses) note(format string, args ...any) {
	if l.first != "" {
		return
	}
	where := "value"
	for _, field := range l.path {
		where += "." + field
	}
	l.first = where + " " + fmt.Sprintf(format, args...)
}

// compare notes what is has lost of was. It trusts the methods and tags with which a type chooses its own JSON.
func (l *losses) compare(was, is reflect.Value) {
	t := was.Type()
	switch {
	case t == reflect.TypeFor[time.Time]() && was.CanInterface():
		l.compareZones(was.Interface().(time.Time))
	case t.Kind() == reflect.Interface && !was.IsNil():
		l.compareDynamic(was.Elem(), is.Elem())
	case t.Kind() == reflect.Pointer && !was.IsNil() && !is.IsNil():
		l.compare(was.Elem(), is.Elem())
	case reflect.PointerTo(t).Implements(marshaler) || reflect.PointerTo(t).Implements(textMarshaler):
	case t.Kind() == reflect.Struct:
		l.compareFields(was, is)
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Array:
		for i := range min(was.Len(), is.Len()) {
			l.compare(was.Index(i), is.Index(i))
		}
	case t.Kind() == reflect.Map:
		l.compareEntries(was, is)
	case t.Kind() == reflect.String && was.String() != is.String():
		l.note("is not valid UTF-8, or is not saved")
	case !was.IsZero() && is.IsZero() && t.Kind() != reflect.Pointer:
		l.note("is not saved")
	}
}

func (l *losses) compareZones(was time.Time) {
	zone := was.Location()
	if _, end := was.ZoneBounds(); zone != time.Local && !end.IsZero() {
		l.note("keeps its offset, but loses the zone %s", zone)
	}
}

func (l *losses) compareFields(was, is reflect.Value) {
	generated := reflect.PointerTo(was.Type()).Implements(message)
	for field, value := range was.Fields() {
		l.path = append(l.path, field.Name)
		embedded := field.Anonymous && reflect.Indirect(value).Kind() == reflect.Struct
		switch {
		case field.Tag.Get("json") == "-":
		case field.IsExported() || embedded:
			l.compare(value, is.Field(field.Index[0]))
		case !generated && !value.IsZero():
			l.note("is unexported, and so is not saved")
		}
		l.path = l.path[:len(l.path)-1]
	}
}

func (l *losses) compareEntries(was, is reflect.Value) {
	for key, value := range was.Seq2() {
		if decoded := is.MapIndex(key); decoded.IsValid() {
			l.compare(value, decoded)
		} else if key.Kind() == reflect.String {
			l.note("has a key that is not valid UTF-8")
		}
	}
}

// compareDynamic compares the contents of two interfaces.
func (l *losses) compareDynamic(was, is reflect.Value) {
	switch {
	case !is.IsValid():
	case was.Type() == is.Type():
		l.compare(was, is)
	default:
		l.note("has the type %s inside an interface, and comes back as %s", was.Type(), is.Type())
		l.rounds = l.rounds || was.CanInterface() && hasLongNumber(was.Interface())
	}
}

// hasLongNumber reports whether the JSON of a value has a number that a float64 can't hold.
func hasLongNumber(value any) bool {
	var rounded, exact any
	encoded, err := json.Marshal(value)
	if err != nil || decodeExactly(encoded, &exact) != nil {
		return false
	}
	return json.Unmarshal(encoded, &rounded) != nil || !reflect.DeepEqual(rounded, exact)
}
