// Package optional reads the struct of options that is the last, variadic argument of a function of the Go SDK.
package optional

import (
	"maps"
	"reflect"
)

// Merge returns the zero value for no options. Of several, each field that a later one sets replaces that of an earlier
// one, and maps of strings, such as Metadata, are merged. T must be a struct with only exported fields.
func Merge[T any](options []T) (merged T) {
	if len(options) == 0 {
		return merged
	}
	return MergeOver(options[0], options[1:]...)
}

// MergeOver is like Merge, with base as the first of the options.
func MergeOver[T any](base T, options ...T) T {
	for _, later := range options {
		base = overlay(base, later)
	}
	return base
}

// alternatives are the pairs of fields that give one setting in two ways. Either replaces both.
var alternatives = map[string]string{"RunAt": "Delay", "Delay": "RunAt", "ExpireAt": "TTL", "TTL": "ExpireAt"}

func overlay[T any](earlier, later T) T {
	to, from := reflect.ValueOf(&earlier).Elem(), reflect.ValueOf(&later).Elem()
	for i := range from.NumField() {
		if from.Field(i).IsZero() {
			continue
		}
		name, hasAlternative := alternatives[from.Type().Field(i).Name]
		if hasAlternative && to.FieldByName(name).IsValid() {
			to.FieldByName(name).Set(from.FieldByName(name))
		}
		set(to.Field(i), from.Field(i))
	}
	return earlier
}

func set(field, value reflect.Value) {
	earlier, isMap := reflect.TypeAssert[map[string]string](field)
	if isMap && len(earlier) > 0 {
		both := maps.Clone(earlier)
		maps.Copy(both, value.Interface().(map[string]string))
		value = reflect.ValueOf(both)
	}
	field.Set(value)
}
