package steps

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"reparto/internal/wire/argument"
)

// Misfit describes, for the log, the error from decoding a T. Unlike the text of err, it quotes neither the value nor
// the keys of its maps.
func Misfit[T any](err error) string {
	if shape, ok := errors.AsType[shapeError](err); ok {
		return string(shape)
	}
	if argument.IsHidden(err) {
		return err.Error()
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		bare := json.UnmarshalTypeError{Type: wrong.Type}
		bare.Value, _, _ = strings.Cut(wrong.Value, " ") // as in "number 1.5"
		bare.Field = declaredPath(reflect.TypeFor[T](), wrong.Field)
		if bare.Field != "" {
			bare.Struct = wrong.Struct
		}
		return bare.Error()
	}
	return fmt.Sprintf("the decoder has returned a %T", err)
}

// declaredPath returns a path into a value of type t, as far as it has only fields and indexes.
func declaredPath(t reflect.Type, path string) string {
	names := strings.Split(path, ".")
	for i, name := range names {
		if t = partOf(t, name); t == nil {
			return strings.Join(names[:i], ".")
		}
	}
	return path
}

// partOf returns the type of the field or element with this name in JSON, or nil.
func partOf(t reflect.Type, name string) reflect.Type {
	switch t.Kind() {
	case reflect.Pointer:
		return partOf(t.Elem(), name)
	case reflect.Slice, reflect.Array:
		if _, err := strconv.Atoi(name); err == nil {
			return t.Elem()
		}
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(t) {
			tagged, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if field.IsExported() && strings.EqualFold(cmp.Or(tagged, field.Name), name) {
				return field.Type
			}
		}
	}
	return nil
}
