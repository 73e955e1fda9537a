package task

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

func storedSettings(t *testing.T, l FunctionLimits) (settings []Setting) {
	t.Helper()
	changes, err := l.Changes("f")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range changes {
		if !c.Unset {
			settings = append(settings, *c.Setting)
		}
	}
	return settings
}

func TestStoredLimits_InAnyOrder_AreThoseThatWereStored(t *testing.T) {
	rate := Rate{Count: 5, Per: time.Second, Burst: 2}
	for _, c := range []struct {
		limits   FunctionLimits
		settings int
	}{
		{FunctionLimits{}, 0},
		{FunctionLimits{MaxRunning: 3, Admit: AdmitInTime}, 1},
		{FunctionLimits{KeyOrder: StrictOrder}, 2},
		{FunctionLimits{MaxRunning: 3, Balance: ByKey, MaxWait: time.Second}, 2},
		{FunctionLimits{Scope: ScopeCluster, OnLimit: KeepLatest}, 2},
		{FunctionLimits{Rate: rate, KeyDebounce: time.Second, KeyMaxRunningFor: []KeyMaxRunning{{"a*", 0}}, KeyRateFor: []KeyRate{{"b", rate}}}, 2},
	} {
		settings := storedSettings(t, c.limits)
		for range 2 {
			all, invalid := StoredLimits(settings)
			if got := all["f"]; !got.Equal(&c.limits) || len(all) > 1 || len(invalid) > 0 || len(settings) != c.settings {
				t.Errorf("%+v came back from %d settings as %+v, %v", c.limits, len(settings), all, invalid)
			}
			slices.Reverse(settings)
		}
	}
}

// The second release reads each body as FunctionLimits, and writes under the names of functions.
func TestChanges_LaterFields_AreNeitherIgnoredNorErasedByAnOlderBalancer(t *testing.T) {
	settings := storedSettings(t, FunctionLimits{MaxRunning: 3, KeyOrder: StrictOrder})
	var read FunctionLimits
	if err := json.Unmarshal(settings[1].Body, &read); err != nil || read.Check() == nil || CheckFunctionName(settings[1].Name) == nil {
		t.Errorf("%s is a valid name, or %s are valid limits: %v", settings[1].Name, settings[1].Body, err)
	}
	if body := string(settings[0].Body); body != `{"max_running":3,"key_order":1}` {
		t.Errorf("the first setting is %s", body)
	}
	settings[0].Body = []byte(`{"max_running":4,"on_limit":2}`)
	all, invalid := StoredLimits(settings)
	if got := all["f"]; !got.Equal(&FunctionLimits{MaxRunning: 4, KeyOrder: StrictOrder}) {
		t.Errorf("after the older balancer has set limits: %+v, %v", got, invalid)
	}
}

func TestOfKey_Patterns_OwnEntryThenLongestThenUsual(t *testing.T) {
	usual, fast := Rate{Count: 1, Per: time.Second}, Rate{Count: 9, Per: time.Second}
	l := FunctionLimits{
		KeyMaxRunning: 1, KeyRate: usual,
		KeyMaxRunningFor: []KeyMaxRunning{{"ab*", 3}, {"a*", 2}, {"abc", 0}}, KeyRateFor: []KeyRate{{"a*", fast}},
	}
	for key, want := range map[string]int{"": 1, "b": 1, "a": 2, "abd": 3, "abc": 0} {
		wantRate := fast
		if want == 1 {
			wantRate = usual
		}
		if n, rate := l.OfKey(key); n != want || rate != wantRate {
			t.Errorf("key %q: %d and %v, want %d and %v", key, n, rate, want, wantRate)
		}
	}
}
