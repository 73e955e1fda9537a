package task

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"maps"
	"testing"
)

func TestContent_TwoTasks_DecidesEquality(t *testing.T) {
	base := Task{ID: "1", Function: "f", Payload: []byte("p"), Metadata: map[string]string{"a": "1", "b": "2"}}
	same := base
	same.ID, same.MaxAttempts, same.Metadata = "2", 7, map[string]string{"b": "2", "a": "1"}
	if base.Content() != same.Content() {
		t.Error("id, attempts and the order of metadata made a difference")
	}
	for name, other := range map[string]Task{
		"function":           {Function: "g", Payload: base.Payload, Metadata: base.Metadata},
		"payload":            {Function: "f", Payload: []byte("q"), Metadata: base.Metadata},
		"metadata":           {Function: "f", Payload: base.Payload, Metadata: map[string]string{"a": "1", "b": "3"}},
		"no metadata":        {Function: "f", Payload: base.Payload},
		"another boundary":   {Function: "fp", Metadata: base.Metadata},
		"key and value swap": {Function: "f", Payload: base.Payload, Metadata: map[string]string{"a1": "", "b": "2"}},
	} {
		if base.Content() == other.Content() {
			t.Errorf("%s made no difference", name)
		}
	}
}

// A client that repeats a task sends another trace context each time; the content is
// still the same.
func TestContent_TraceMetadata_IsIgnored(t *testing.T) {
	plain := Task{Function: "f", Payload: []byte("p"), Metadata: map[string]string{"a": "1"}}
	traced := plain
	traced.Metadata = map[string]string{"a": "1", "traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "tracestate": "x=y"}
	if plain.Content() != traced.Content() {
		t.Error("a trace context made a difference")
	}
	bare, only := Task{Function: "f"}, Task{Function: "f", Metadata: map[string]string{"traceparent": "x"}}
	if bare.Content() != only.Content() {
		t.Error("a trace context alone made a difference")
	}
}

func TestMatches_AnyTwoKinds_DecideEquality(t *testing.T) {
	kinds := map[string]func(*Task) Fingerprint{"full": (*Task).Content, "quick": (*Task).QuickContent}
	for _, size := range []int{1, smallPayload, smallPayload + 1, 1 << 20} {
		payload := bytes.Repeat([]byte("p"), size)
		base := Task{Function: "f", Payload: payload}
		for name, other := range map[string]Task{
			"nothing":    {Function: "f", Payload: bytes.Clone(payload)},
			"function":   {Function: "g", Payload: payload},
			"key":        {Function: "f", Payload: payload, Key: "k"},
			"metadata":   {Function: "f", Payload: payload, Metadata: map[string]string{"a": "1"}},
			"callback":   {Function: "f", Payload: payload, Durable: &Durable{OnFinish: &Callback{Function: "c"}}},
			"first byte": {Function: "f", Payload: append([]byte("q"), payload[1:]...)},
			"last byte":  {Function: "f", Payload: append(bytes.Clone(payload[1:]), 'q')},
			"length":     {Function: "f", Payload: append(bytes.Clone(payload), 0)},
		} {
			for first, stored := range kinds {
				for second, repeated := range kinds {
					if got := stored(&base).Matches(repeated(&other)); got != (name == "nothing") {
						t.Errorf("%d bytes, %s differs, %s and %s: Matches = %v", size, name, first, second, got)
					}
				}
			}
		}
	}
}

// Stored fingerprints must match those of later versions.
func TestMatches_StoredFingerprint_StaysValid(t *testing.T) {
	k := Task{Function: "f", Payload: bytes.Repeat([]byte("p"), 1000)}
	for name, text := range map[string]string{
		"0.1.0": "dfb3901d8a186976b594deea66d29d0a4a681c88f53b6bb5fc061dc4467db8d4",
		"quick": "00000000000000000000000000000000000000000000000021580fd05385e3d3",
	} {
		if stored, _ := hex.DecodeString(text); !Fingerprint(stored).Matches(k.Content()) {
			t.Errorf("%s does not match %x", name, k.Content())
		}
	}
}

func TestMatches_CraftedChecksum_FullFingerprintsDiffer(t *testing.T) {
	one := Task{Function: "f", Payload: make([]byte, 1000)}
	two := Task{Function: "f", Payload: make([]byte, 1000)}
	copy(two.Payload, "\xb1\xec\x46\x27\x92\x5b\x6e\xdd\x01") // the product of the two CRC polynomials
	if one.QuickContent() != two.QuickContent() {
		t.Fatal("the checksums differ")
	}
	if one.Content().Matches(two.Content()) {
		t.Error("different payloads match")
	}
}

func TestBytes_TaskData_IsCounted(t *testing.T) {
	small, large := Task{}, Task{Payload: make([]byte, 1000), Metadata: map[string]string{"key": "value"}}
	if got := large.Bytes() - small.Bytes(); got != 1008 {
		t.Errorf("1000 bytes of payload and 8 of metadata count as %d", got)
	}
	none, some := Outcome{}, Outcome{Result: make([]byte, 10), Failure: &Failure{Reason: "R", Message: "mm"}}
	if got := some.Bytes() - none.Bytes(); got != 13 {
		t.Errorf("10 bytes of result and 3 of failure count as %d", got)
	}
}

// FuzzContent checks that two tasks have the same fingerprint exactly if function,
// payload and metadata are the same, wherever one ends and the next begins.
func FuzzContent(f *testing.F) {
	f.Add("f", []byte("p"), "k", "v", "f", []byte("p"), "k", "v")
	f.Add("f", []byte("p"), "k", "v", "fp", []byte(""), "k", "v")
	f.Add("f", []byte("pk"), "", "v", "f", []byte("p"), "k", "v")
	f.Add("f", []byte{0, 0, 0, 0, 0, 0, 0, 1}, "k", "", "f", []byte{}, "", "k")
	f.Fuzz(func(t *testing.T, f1 string, p1 []byte, k1, v1, f2 string, p2 []byte, k2, v2 string) {
		one := Task{ID: "1", Function: f1, Payload: p1, Metadata: map[string]string{k1: v1, "x": "y"}}
		two := Task{ID: "2", Function: f2, Payload: p2, Metadata: map[string]string{"x": "y", k2: v2}, MaxAttempts: 9}
		if k1 == TraceParent || k1 == TraceState || k2 == TraceParent || k2 == TraceState {
			t.Skip("a trace is no content")
		}
		same := f1 == f2 && bytes.Equal(p1, p2) && maps.Equal(one.Metadata, two.Metadata)
		if got := one.Content() == two.Content(); got != same {
			t.Errorf("%+v and %+v: same content is %v", one, two, got)
		}
	})
}

// The iteration order of a map makes no difference, and neither does nil instead of
// empty.
func TestContent_SameTask_IsStable(t *testing.T) {
	k := Task{Function: "f", Payload: []byte("p"), Metadata: map[string]string{}}
	for i := range 50 {
		k.Metadata[fmt.Sprint("key", i)] = fmt.Sprint(i)
	}
	want := k.Content()
	for range 50 {
		if other := (&Task{Function: "f", Payload: []byte("p"), Metadata: maps.Clone(k.Metadata)}); other.Content() != want {
			t.Fatal("the same content has two fingerprints")
		}
	}
	if none, empty := (&Task{Function: "f"}), (&Task{Function: "f", Payload: []byte{}, Metadata: map[string]string{}}); none.Content() != empty.Content() {
		t.Error("nothing and empty differ")
	}
}
