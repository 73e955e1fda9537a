package visible

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode"
)

func TestJSONWriter_EachCharacter_KeepsItsValueAndIsVisible(t *testing.T) {
	for r := range rune(0x3000) {
		var out bytes.Buffer
		got, want := "", string([]rune{'ö', r, 'x', r, 'y'})
		if err := json.NewEncoder(JSONWriter(&out)).Encode(want); err != nil {
			t.Fatal(err)
		}
		line := bytes.TrimSpace(out.Bytes())
		if err := json.Unmarshal(line, &got); err != nil || got != want {
			t.Errorf("%q is read as %q, %v", want, got, err)
		}
		if raw := bytes.ContainsRune(line, r); raw && unicode.In(r, unicode.Cc, unicode.Bidi_Control) || !raw && unicode.IsLetter(r) {
			t.Errorf("%U is written as %q", r, line)
		}
	}
}
