package testkit

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// Fill gives each exported field of *v, at any depth, a value that is not zero. Numbers and
// strings differ from field to field, and are the same in every run. Slices and maps get two
// entries, durations whole seconds, and times a date in 2100.
//
// It leaves the fields named in except as they are. A name is a path such as "Durable.RunAt" or
// "Attempts.Failure", without indexes and without the names of embedded structs. Fill fails the
// test for a path that does not exist, and for a field that it can't fill, such as a function.
//
// Send the value through the code under test and compare with Differences: a field that is added
// later is then tested without a change to the test.
func Fill(t testing.TB, v any, except ...string) {
	t.Helper()
	f := filler{t: t, except: map[string]bool{}}
	for _, path := range except {
		f.except[path] = false
	}
	f.fill(reflect.ValueOf(v).Elem(), "")
	for path, found := range f.except {
		if !found {
			t.Fatalf("%T has no field %s: remove the exception", v, path)
		}
	}
}

type filler struct {
	t      testing.TB
	except map[string]bool // true once the field was found
	n      int             // values so far
}

func (f *filler) fill(v reflect.Value, path string) {
	f.t.Helper()
	if _, is := f.except[path]; is {
		f.except[path] = true
		return
	}
	f.n++
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2100, 1, 1, 0, 0, f.n, 0, time.UTC)))
	case v.Type() == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(f.n) * int64(time.Second))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(fmt.Sprint(strings.ToLower(path[strings.LastIndex(path, ".")+1:]), "-", f.n))
	case kind == reflect.Int8 || kind == reflect.Uint8:
		v.Set(reflect.ValueOf(f.n%127 + 1).Convert(v.Type()))
	case v.CanInt() || v.CanUint():
		v.Set(reflect.ValueOf(f.n).Convert(v.Type()))
	case v.CanFloat():
		v.SetFloat(float64(f.n) + 0.5)
	default:
		f.fillParts(v, path)
	}
}

func (f *filler) fillParts(v reflect.Value, path string) {
	f.t.Helper()
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), path)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				f.fill(value, fieldPath(path, field))
			}
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		}
		for i := range v.Len() {
			f.fill(v.Index(i), path)
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range 2 {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			f.fill(key, path)
			f.fill(value, path)
			v.SetMapIndex(key, value)
		}
	default:
		f.t.Fatalf("can't fill %s, a %s: name it as an exception", path, v.Type())
	}
}

func fieldPath(parent string, field reflect.StructField) string {
	if field.Anonymous {
		return parent
	}
	return strings.TrimPrefix(parent+"."+field.Name, ".")
}

// Differences returns a line for each exported field in which got and want differ, except for the
// paths in except (see Fill). It compares times with Equal, and takes an empty slice or map for nil.
func Differences[V any](got, want V, except ...string) []string {
	return differences(reflect.ValueOf(&got).Elem(), reflect.ValueOf(&want).Elem(), "", except)
}

func differences(got, want reflect.Value, path string, except []string) (lines []string) {
	if slices.Contains(except, path) {
		return nil
	}
	same := false
	switch kind := got.Kind(); {
	case got.Type() == reflect.TypeFor[time.Time]():
		same = got.Interface().(time.Time).Equal(want.Interface().(time.Time))
	case kind == reflect.Struct:
		for field, value := range got.Fields() {
			if field.IsExported() {
				lines = append(lines, differences(value, want.FieldByIndex(field.Index), fieldPath(path, field), except)...)
			}
		}
		return lines
	case kind == reflect.Pointer && !got.IsNil() && !want.IsNil():
		return differences(got.Elem(), want.Elem(), path, except)
	case kind == reflect.Slice && got.Len() == want.Len() && got.Type().Elem().Kind() != reflect.Uint8:
		for i := range got.Len() {
			lines = append(lines, differences(got.Index(i), want.Index(i), path, except)...)
		}
		return lines
	case (kind == reflect.Slice || kind == reflect.Map) && got.Len() == 0:
		same = want.Len() == 0
	default:
		same = reflect.DeepEqual(got.Interface(), want.Interface())
	}
	if same {
		return nil
	}
	return []string{fmt.Sprintf("%s is %+v, want %+v", path, got, want)}
}
