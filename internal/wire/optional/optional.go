// Package optional reads the struct of options that is the last, variadic argument of a function of the Go SDK.
package optional

import (
	"maps"
	"reflect"
	"slices"
)

// Merge returns the zero value for no options. Of several, each field that a later one sets replaces that of an earlier
// one, and maps of strings, such as Metadata, are merged. T must be a struct with only exported fields.
func Merge[T any](options []T) (merged T) {
	switch len(options) {
	case 0:
		return merged
	case 1:
		return options[0]
	}
	return mergeSeveral(slices.Clone(options)) // the copy keeps the usual caller's slice on its stack
}

// alternatives are the pairs of fields that give one setting in two ways. Either replaces both.
var alternatives = map[string]string{"RunAt": "Delay", "Delay": "RunAt", "ExpireAt": "TTL", "TTL": "ExpireAt"}

func mergeSeveral[T any](options []T) (merged T) {
	all := reflect.ValueOf(&merged).Elem()
	for _, o := range options {
		later := reflect.ValueOf(o)
		for field, value := range later.Fields() {
			if value.IsZero() {
				continue
			}
			if other := all.FieldByName(alternatives[field.Name]); other.IsValid() {
				other.Set(later.FieldByName(alternatives[field.Name]))
			}
			set(all.FieldByIndex(field.Index), value)
		}
	}
	return merged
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
