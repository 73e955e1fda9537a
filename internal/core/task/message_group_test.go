package task

import (
	"strings"
	"testing"
)

func TestSplitMessage_WordsWithDigits_AreValues(t *testing.T) {
	for message, want := range map[string]string{
		"":                                    "",
		"no such order":                       "",
		"HTTP 402: order-17, año 3.":          "402|order-17|3",
		"status=503 id=ch_3Nx from 10.0.0.1:": "503|ch_3Nx|10.0.0.1",
		"at 2027-01-09T12:00:01.5Z in a.py:7": "2027-01-09T12:00:01.5Z|7",
	} {
		if _, values := SplitMessage(message); strings.Join(values, "|") != want {
			t.Errorf("%q has the values %q, want %s", message, values, want)
		}
	}
}

func TestMessageGroup_SecondValueIsIgnored_HasOnlyMessagesThatDifferThere(t *testing.T) {
	group, ok := ParseMessageGroup(GroupOfMessage("HTTP 402 for order 1", 1<<1).String())
	if pattern := group.Pattern("HTTP 402 for order 7"); !ok || pattern != "HTTP 402 for order *" {
		t.Errorf("the pattern is %q; parsed: %v", pattern, ok)
	}
	for message, want := range map[string]bool{
		"HTTP 402 for order 1": true, "HTTP 402 for order a-19": true, "HTTP 503 for order 1": false,
		"HTTP 402 for order *": false, "HTTP 402 for order ": false, "HTTP 402 for order 1 again": false,
		"http 402 for order 1": false, "": false,
	} {
		if group.Has(message) != want {
			t.Errorf("Has(%q) is %v", message, !want)
		}
	}
}

func TestMessageGroup_ValueAfterTheLastPlace_Counts(t *testing.T) {
	many := strings.Repeat("1 ", MaxMessageValues)
	if GroupOfMessage(many+"2", ^ValueSet(0)).Has(many + "3") {
		t.Error("two messages that differ at their end are one group")
	}
}
