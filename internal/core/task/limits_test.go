package task

import (
	"strings"
	"testing"
)

func TestWeight_SeveralPatterns_TheMostSpecificCounts(t *testing.T) {
	l := FunctionLimits{Weights: []KeyWeight{{"a*", 2}, {"abc*", 4}, {"ab*", 3}, {"abc", 5}}}
	for key, want := range map[string]int{"": 1, "b": 1, "a": 2, "abd": 3, "abcd": 4, "abc": 5} {
		if got := l.Weight(key); got != want {
			t.Errorf("%q has the weight %d, want %d", key, got, want)
		}
	}
}

func TestCheckKey_AtItsBounds(t *testing.T) {
	for key, valid := range map[string]bool{
		"": true, "ana@señal.example 7": true, strings.Repeat("x", 128): true, strings.Repeat("x", 129): false, "a\n": false, "\xff": false,
	} {
		if err := CheckKey(key); (err == nil) != valid {
			t.Errorf("%q: %v", key, err)
		}
	}
}

func TestContent_OtherKey_Differs(t *testing.T) {
	none, a, b := (&Task{}).Content(), (&Task{Key: "a"}).Content(), (&Task{Key: "b"}).Content()
	if none == a || a == b {
		t.Error("tasks of different keys have the same fingerprint")
	}
}
