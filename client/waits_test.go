package client

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestWaits_InJSON_AreAListAndComeBackEqual(t *testing.T) {
	sent := Explanation{WaitsFor: waitsOf([]string{"sleep", "children"})}
	data, err := json.Marshal(sent)
	if err != nil || !strings.Contains(string(data), `"waits_for":["sleep","children"]`) {
		t.Fatalf("got %s, %v", data, err)
	}
	var read Explanation
	if err := json.Unmarshal(data, &read); err != nil || read.WaitsFor != sent.WaitsFor {
		t.Fatalf("got %q, %v", read.WaitsFor, err)
	}
	if !read.WaitsFor.Has("children") || read.WaitsFor.Has("child") {
		t.Errorf("Has is wrong about %q", read.WaitsFor)
	}
}
