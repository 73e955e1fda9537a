package commands

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"reparto/internal/text/visible"
)

// json prints a value on one line, with the API's field names from the json tags. Zero
// fields are left out, as in protobuf's JSON.
func (c *caller) json(v any) error {
	var line bytes.Buffer
	if err := appendJSON(&line, reflect.ValueOf(v)); err != nil {
		return fmt.Errorf("print as json: %w", err)
	}
	line.WriteByte('\n')
	_, err := c.out.Write(line.Bytes())
	return err
}

// appendJSON differs from package json: durations are seconds, such as "1.5s", times are
// in UTC, and errors are objects.
func appendJSON(to *bytes.Buffer, v reflect.Value) error {
	switch x := v.Interface().(type) {
	case time.Duration:
		fmt.Fprintf(to, `"%ss"`, strconv.FormatFloat(x.Seconds(), 'f', -1, 64))
		return nil
	case time.Time:
		return appendPlain(to, x.UTC())
	case error:
		return appendPlain(to, errorOf(x))
	case []byte:
		return appendPlain(to, x)
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return appendJSON(to, v.Elem())
		}
	case reflect.Struct:
		return appendObject(to, v)
	case reflect.Slice:
		to.WriteByte('[')
		for i := range v.Len() {
			if i > 0 {
				to.WriteByte(',')
			}
			if err := appendJSON(to, v.Index(i)); err != nil {
				return err
			}
		}
		to.WriteByte(']')
		return nil
	}
	return appendPlain(to, v.Interface())
}

func appendObject(to *bytes.Buffer, v reflect.Value) error {
	separator := "{"
	for _, field := range reflect.VisibleFields(v.Type()) {
		f := v.FieldByIndex(field.Index)
		if field.Anonymous || f.IsZero() || f.Kind() == reflect.Slice && f.Len() == 0 {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fmt.Fprintf(to, "%s%q:", separator, name)
		separator = ","
		if err, failed := f.Interface().(error); failed && name == "failure" {
			if err := appendPlain(to, failureOf(err)); err != nil {
				return err
			}
			continue
		}
		if err := appendJSON(to, f); err != nil {
			return err
		}
	}
	if separator == "{" {
		to.WriteByte('{')
	}
	to.WriteByte('}')
	return nil
}

func appendPlain(to *bytes.Buffer, v any) error {
	e := json.NewEncoder(visible.JSONWriter(to))
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	to.Truncate(len(bytes.TrimSuffix(to.Bytes(), []byte("\n"))))
	return err
}
