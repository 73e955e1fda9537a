// Package forms tests parsers. It is apart from testkit, whose users link gRPC.
package forms

import (
	"fmt"
	"strings"
	"testing"
)

// Check compares what read returns with want, by its text. A want that begins with ! is a part of an error.
func Check[T any](t *testing.T, read func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := read(text)
		if part, wrong := strings.CutPrefix(want, "!"); wrong {
			if err == nil || !strings.Contains(err.Error(), part) || len(err.Error()) > 400 {
				t.Errorf("%.50q: %v, %v; want an error with %q", text, got, err, part)
			}
		} else if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%.50q: %v, %v; want %s", text, got, err, want)
		}
	}
}
