package steps

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"unicode/utf8"

	"reparto/gen/reason"
)

// Encode returns a value as JSON, and what that decodes to. If that is something else, it warns and returns nil.
func Encode[T any](r *Run, name string, value T) (encoded []byte, decoded *T, _ error) {
	encoded, err := json.Marshal(&value)
	if err != nil {
		return nil, nil, Misuse(name, reason.StepValueInvalid, "the value can't be encoded: "+err.Error())
	}
	if survives(&value) {
		return encoded, &value, nil
	}
	decoded, lost := lossesOf(&value, encoded)
	if lost.rounds {
		encoded = append(encoded, exactMark...)
		decoded, lost = lossesOf(&value, encoded)
	}
	if lost.first != "" {
		r.host.Warn(Warning{Name: name, Detail: lost.first, Message: "a value changes when it is saved as JSON: " +
			"use exported fields and concrete types"})
		return encoded, nil, nil
	}
	return encoded, decoded, nil
}

// survives reports whether a value is of a common type that JSON can't change.
func survives(pointer any) bool {
	switch value := pointer.(type) {
	case *bool, *int, *int64, *struct{}:
		return true
	case *string:
		return utf8.ValidString(*value)
	}
	return false
}

func lossesOf[T any](value *T, encoded []byte) (decoded *T, lost losses) {
	decoded = new(T)
	if err := unmarshal(encoded, decoded); err != nil {
		lost.note("can't be decoded: %v", err)
		return nil, lost
	}
	lost.compare(reflect.ValueOf(value).Elem(), reflect.ValueOf(decoded).Elem())
	return decoded, lost
}

func unmarshal(saved []byte, to any) error {
	if bytes.HasSuffix(saved, []byte(exactMark)) {
		return decodeExactly(saved, to)
	}
	return json.Unmarshal(saved, to)
}

// Decode returns a saved value. T may have gained or lost fields since. If it has done both, a field
// was probably renamed, and Decode fails where encoding/json would leave that field zero.
func Decode[T any](name string, saved []byte) (T, error) {
	value, err := decode[T](saved)
	if err != nil {
		return value, Misuse(name, reason.StepValueInvalid,
			fmt.Sprintf("the saved value does not fit the type %T: %v", value, err))
	}
	return value, nil
}

// shapeError is the error for a value that encoding/json accepts, but changes.
type shapeError string

func (e shapeError) Error() string { return string(e) }

func decode[T any](saved []byte) (T, error) {
	var value, zero T
	strict := json.NewDecoder(bytes.NewReader(saved))
	strict.DisallowUnknownFields()
	if !bytes.HasSuffix(saved, []byte(exactMark)) && strict.Decode(&value) == nil && len(bytes.TrimSpace(saved[strict.InputOffset():])) == 0 && string(saved) != "null" {
		return value, nil
	}
	value = zero
	err := unmarshal(saved, &value)
	if err == nil {
		err = compare(saved, &value)
	}
	if err != nil {
		return zero, err
	}
	return value, nil
}

func compare(saved []byte, decoded any) error {
	var was, is any
	encoded, err := json.Marshal(decoded)
	if err != nil || json.Unmarshal(saved, &was) != nil || json.Unmarshal(encoded, &is) != nil {
		return err
	}
	if was == nil && is != nil && string(encoded) != "{}" {
		return shapeError("it is null")
	}
	return renamed(was, is)
}

// renamed returns an error if an object in was has both lost and gained a key in is.
func renamed(was, is any) error {
	switch was := was.(type) {
	case []any:
		is, _ := is.([]any)
		for i := range min(len(was), len(is)) {
			if err := renamed(was[i], is[i]); err != nil {
				return err
			}
		}
	case map[string]any:
		is, _ := is.(map[string]any)
		if lost, gained := onlyIn(was, is), onlyIn(is, was); lost != "" && gained != "" {
			return shapeError(fmt.Sprintf("it has the field %q, and lacks %q", lost, gained))
		}
		for key := range was {
			if err := renamed(was[key], is[key]); err != nil {
				return err
			}
		}
	}
	return nil
}

// onlyIn returns the greatest key of a that b lacks.
func onlyIn(a, b map[string]any) (found string) {
	for key := range a {
		if _, ok := b[key]; !ok {
			found = max(found, key)
		}
	}
	return found
}
