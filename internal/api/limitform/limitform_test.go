package limitform

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

const example = `functions:
  sum: &all
    max-running: 100
    rate: 100/15m
    burst: 20
    key-max-running: 3
    key-rate: 50/s
    key_burst: 7
    key-weight: {"paid-*": 5, a=b: 2}
    on-limit: keep-latest
    admit: WOULD_MEET_DEADLINE
  /pkg.Service/Method: *all
  free: {}
  ordered:
    scope: cluster
    key_order: strict
    key-max-running: {"*": 1, vip: 0}
    key-rate: {"paid-*": 5/s, vip: 0}
    key-burst: {"paid-*": 9}
  debounced: {key-debounce: 1m 30s}
`

func TestParseFile_EveryField_IsRead(t *testing.T) {
	want := task.FunctionLimits{
		MaxRunning: 100, Rate: task.Rate{Count: 100, Per: 15 * time.Minute, Burst: 20}, KeyMaxRunning: 3, KeyRate: task.Rate{Count: 50, Per: time.Second, Burst: 7},
		Weights: []task.KeyWeight{{Pattern: "a=b", Weight: 2}, {Pattern: "paid-*", Weight: 5}}, OnLimit: task.KeepLatest, Admit: task.AdmitInTime,
	}
	all, err := ParseFile("f.yaml", []byte(example), false)
	if err != nil || len(all) != 5 || !want.Equal(new(all["sum"])) || !want.Equal(new(all["/pkg.Service/Method"])) {
		t.Errorf("%+v, %v", all, err)
	}
	ordered := task.FunctionLimits{
		Scope: task.ScopeCluster, KeyOrder: task.StrictOrder, KeyMaxRunningFor: []task.KeyMaxRunning{{Pattern: "*", MaxRunning: 1}, {Pattern: "vip"}},
		KeyRateFor: []task.KeyRate{{Pattern: "paid-*", Rate: task.Rate{Count: 5, Per: time.Second, Burst: 9}}, {Pattern: "vip"}},
	}
	if !ordered.Equal(new(all["ordered"])) || all["debounced"].KeyDebounce != 90*time.Second {
		t.Errorf("%+v", all)
	}
	if w := ToWire(&ordered); w.Scope != pb.Scope_SCOPE_CLUSTER || w.KeyOrder != pb.KeyOrder_KEY_ORDER_STRICT {
		t.Errorf("on the wire: %v", w)
	}
	if w := ToWire(&want); w.OnLimit != pb.OnLimit_ON_LIMIT_KEEP_LATEST || w.Admit != pb.Admit_ADMIT_WOULD_MEET_DEADLINE {
		t.Errorf("on the wire: %v", w)
	}
	if l := FromWire(&pb.FunctionLimits{OnLimit: pb.OnLimit_ON_LIMIT_WAIT, Scope: pb.Scope_SCOPE_BALANCER, KeyOrder: pb.KeyOrder_KEY_ORDER_NONE}); !l.IsZero() {
		t.Errorf("WAIT became %+v", l)
	}
}

func weights(n int) string {
	var all []string
	for i := range n {
		all = append(all, fmt.Sprintf("k%d: 1000", i))
	}
	return "key-weight: {" + strings.Join(all, ", ") + "}"
}

func TestParseFile_ValuesAtTheirBounds(t *testing.T) {
	for entry, problem := range map[string]string{
		"max-running: 1000000": "", "max-running: 1000001": "max_running is 1000001", "key-max-running: -1": "key_max_running is -1",
		"max-running: many": "give a whole number", "max-running: ": "has no value", "rate: [1]": "want one value",
		"rate: 1000000/ms": "", "rate: 1000001/s": "count of rate", "rate: 1/999us": "period of rate", "key-rate: 1/25h": "period of key_rate",
		"rate: 50": "such as 50/s", "rate: 0/s": "or 0 for no limit", "rate: 0": "", "burst: 5": "give the rate too",
		"burst: 365, rate: 1/24h": "", "burst: 366, rate: 1/24h": "at most 365", "burst: 1000001, rate: 1/s": "burst of rate",
		weights(100): "", weights(101): "101 entries", "key-weight: {a: 1001}": "give 1 to 1000", "key-weight: {a: 0}": "give 1 to 1000",
		"key-weight: {'*a': 1}": "followed by *", "key-weight: {a: 1, a: 2}": "is there twice", "key-weight: {a: b}": "whole number",
		"on-limit: drop": "one of wait, refuse, keep-latest", "keyrate: 1/s": `unknown field "keyrate"`, "rate: 1/s, rate: 2/s": "is there twice",
		"key_rate: 1/s, key-rate: 2/s":       "is there twice",
		"scope: balancer, key-order: strict": "leave the scope out", "scope: balancer": "",
		"scope: world": "one of balancer, cluster", "key-order: fifo": "one of none, strict", "key-debounce: 10": "such as 10s",
		"key-debounce-max: 1m": "give key_debounce too", "key-debounce: 2s, key-debounce-max: 1s": "2s to 240h", "key-debounce: 2s, key-debounce-max: 1h": "",
		"balance: least-busy": "", "balance: BY_KEY": "", "balance: leastconn": "one of round-robin, least-busy, by-key",
		"max-wait: 1ms": "", "max_wait: 24h": "", "max-wait: 0": "", "max-wait: 6": "such as 10s",
		"max-wait: 999us": "1ms to 24h", "max-wait: 25h": "1ms to 24h", "max-wait: -1s": "1ms to 24h",
		"key-debounce: 0": "", "key-debounce: 1d": "", "key-debounce: 25h": "1ms to 24h", "key-debounce: -1s": "1ms to 24h",
		"key-order: strict, key-debounce: 1s": "remove one", "key-order: strict, on-limit: keep-latest": "remove one",
		"key-debounce: 1s, on-limit: keep-latest": "by itself", "scope: cluster, on-limit: keep-latest": "",
		"key-max-running: {a: -1}": `for "a" is -1`, "key-max-running: {a: }": "whole number", "key-max-running: {'a*b': 1}": "followed by *",
		"key-rate: {a: 5}": "a pattern and a rate", "key-rate: {a: 1/25h}": `key_rate for "a"`, "key-burst: {a: 5}": "that pattern too",
		`key-rate: {"a=1/s\nb": 1/s}`: "line break", "rate: {a: 1/s}": "want one value", "key-rate-for: {a: 1/s}": "unknown field",
	} {
		_, err := ParseFile("f.yaml", []byte("functions:\n  sum: {"+entry+"}"), false)
		if (err == nil) != (problem == "") || err != nil && (!strings.HasPrefix(err.Error(), "f.yaml:2: functions.sum") || !strings.Contains(err.Error(), problem)) {
			t.Errorf("%.60s: %v, want %q", entry, err, problem)
		}
	}
}

func TestParseFile_WrongShape_IsRefused(t *testing.T) {
	for _, text := range []string{
		"", "# soon", "functions:", "sum: {}", "functions: {}\nmore: 1", "functions: {}\n---\nfunctions: {}", "[", "functions: {a: {}, a: {}}",
		"functions: {a b: {}}", "functions: {a: 1}", "functions: {/pkg.Service/Method: {scope: cluster}}",
	} {
		if all, err := ParseFile("f.yaml", []byte(text), false); err == nil {
			t.Errorf("%q was read as %v", text, all)
		}
	}
}

// FuzzParseFile checks that all valid limits survive their text and the wire.
func FuzzParseFile(f *testing.F) {
	f.Add(example)
	f.Add("functions: {a: {rate: 3/1500ms, key-rate: 1/24h, on-limit: refuse}}")
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := ParseFile("f.yaml", []byte(text), false)
		for _, l := range all {
			var again task.FunctionLimits
			for _, part := range Fields {
				if err := part.Set(&again, part.Get(&l)); err != nil {
					t.Fatal(err)
				}
			}
			if sent := FromWire(ToWire(&l)); !l.Equal(&again) || !l.Equal(&sent) {
				t.Errorf("%+v became %+v as text, and %+v on the wire", l, again, sent)
			}
		}
	})
}
