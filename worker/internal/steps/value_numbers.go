package steps

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
)

// exactMark follows the JSON of a value that has a number inside an interface which a float64 can't hold. It is
// white space, so every reader accepts it. It is stored.
const exactMark = "\t\n"

// largestExact is the end of the range in which a float64 has all integers.
const largestExact = 1 << 53

// decodeExactly is json.Unmarshal, but keeps all digits of the numbers inside interfaces.
func decodeExactly(saved []byte, to any) error {
	decoder := json.NewDecoder(bytes.NewReader(saved))
	decoder.UseNumber()
	if err := decoder.Decode(to); err != nil {
		return err
	}
	convertNumbers(reflect.ValueOf(to))
	return nil
}

// convertNumbers replaces each json.Number inside an interface with the result of exactNumber.
func convertNumbers(v reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		if !v.CanSet() {
			return
		}
		if number, is := v.Interface().(json.Number); is {
			v.Set(reflect.ValueOf(exactNumber(number)))
			return
		}
		convertNumbers(v.Elem())
	case reflect.Pointer:
		convertNumbers(v.Elem())
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				convertNumbers(value)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			convertNumbers(v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			settable := reflect.New(value.Type()).Elem()
			settable.Set(value)
			convertNumbers(settable)
			v.SetMapIndex(key, settable)
		}
	}
}

// exactNumber returns a float64 if that has the same digits, or else an int64, a uint64 or the number itself.
func exactNumber(n json.Number) any {
	if whole, err := n.Int64(); err == nil && (whole > largestExact || whole < -largestExact) {
		return whole
	} else if err == nil {
		return float64(whole)
	}
	if whole, err := strconv.ParseUint(n.String(), 10, 64); err == nil {
		return whole
	}
	if f, err := n.Float64(); err == nil && digits(strconv.FormatFloat(f, 'e', -1, 64)) == digits(n.String()) {
		return f
	}
	return n
}

// digits returns the significant digits of a number.
func digits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
