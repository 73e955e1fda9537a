package httpport

import (
	"encoding/json"
	"testing"
)

func TestEvent_ControlCharacters_AreEscaped(t *testing.T) {
	line, err := json.Marshal(textEvent{"ö\x1b\x7f\u009b2J"})
	if err != nil {
		t.Fatal(err)
	}
	want := "event: log\ndata: " + `{"text":"ö\u001b\u007f\u009b2J"}` + "\n\n"
	if got := event("", "log", line); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
