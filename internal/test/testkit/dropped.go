package testkit

import (
	"fmt"
	"reflect"
	"slices"
	"time"
)

// ZeroFields returns the path of each exported field of the struct v that is zero, except for the
// paths in except (see Fill). It does not look into slices and maps.
func ZeroFields(v any, except ...string) (paths []string) {
	walk(reflect.ValueOf(v), "", except, func(path string, value reflect.Value) {
		if value.IsZero() {
			paths = append(paths, path)
		}
	})
	return paths
}

// Dropped returns a line for each exported field of the struct sent whose value the struct got
// lacks. The two may have different types. A field is looked for under its own path (see Fill),
// unless moved has another one for it or for a struct around it; "" there skips it.
func Dropped(got, sent any, moved map[string]string) (lines []string) {
	values := map[string]string{}
	walk(reflect.ValueOf(got), "", nil, func(path string, value reflect.Value) { values[path] = text(value) })
	var compare func(from, to string, v reflect.Value)
	compare = func(from, to string, v reflect.Value) {
		if other, is := moved[from]; is && other == "" {
			return
		} else if is {
			to = other
		}
		if fields, is := structOf(v); is {
			for field, value := range fields.Fields() {
				if field.IsExported() {
					compare(fieldPath(from, field), fieldPath(to, field), value)
				}
			}
		} else if arrived, has := values[to]; !has {
			lines = append(lines, fmt.Sprintf("%s has no place: %T lacks %s", from, got, to))
		} else if arrived != text(v) {
			lines = append(lines, fmt.Sprintf("%s arrives as %s, want %s", from, arrived, text(v)))
		}
	}
	compare("", "", reflect.ValueOf(sent))
	return lines
}

// walk visits the fields of v that are no structs themselves.
func walk(v reflect.Value, path string, except []string, visit func(string, reflect.Value)) {
	if slices.Contains(except, path) {
		return
	}
	fields, is := structOf(v)
	if !is {
		visit(path, v)
		return
	}
	for field, value := range fields.Fields() {
		if field.IsExported() {
			walk(value, fieldPath(path, field), except, visit)
		}
	}
}

// structOf returns the struct that v is or points to, unless that is a time.
func structOf(v reflect.Value) (reflect.Value, bool) {
	v = reflect.Indirect(v)
	return v, v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]()
}

func text(v reflect.Value) string {
	if t, is := v.Interface().(time.Time); is {
		return t.UTC().String()
	}
	return fmt.Sprint(v.Interface())
}
