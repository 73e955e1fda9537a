package compare

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/border/textport/traffic"
)

func TestAdd_TwoAnswers_AreTheSameOrOfAKind(t *testing.T) {
	space, json := Options{IgnoreSpace: true}, Options{AsJSON: true}
	for _, c := range []struct {
		o              Options
		old, new, kind string
	}{
		{Options{}, "3", "3", ""}, {Options{}, "3", "4", "different results"},
		{Options{}, "[1, 2]", "[1,2]", "different white space"}, {space, "a b", "a\tb ", ""},
		{Options{}, "1", "1.0", "the same JSON value in another form"}, {json, `{"a":[1],"b":null}`, `{"b":null, "a":[1e0]}`, ""},
		{json, "9007199254740993", "9007199254740992", "different results"}, {json, "1e999999999", "2e999999999", "different results"},
		{json, `"a b"`, `"ab"`, "different white space"}, {json, `[1]`, `{"0":1}`, "different results"}, {json, `"1"`, `[]`, "different results"},
		{Options{}, "ERROR: a", "ERROR: b", "both fail, with different messages"}, {Options{}, "ERROR: a", "0", "only the old worker fails"},
		{Options{}, "3", "ERROR: b", "only the new worker fails: WHY"},
	} {
		r, kind := NewReport(c.o), ""
		if r.Add(traffic.Entry{Result: c.old}, Answer{Text: c.new, Reason: "WHY"}); r.Same == 0 {
			kind = r.Differences[0].Kind
		}
		if kind != c.kind {
			t.Errorf("%+v: %q", c, kind)
		}
	}
}

func TestFinish_ManyTasks_HasBoundedGroupsAndPercentiles(t *testing.T) {
	r := NewReport(Options{})
	for line := 100; line > 0; line-- {
		r.Add(traffic.Entry{Line: line, Seconds: float64(line)}, Answer{Text: "ERROR: x", Reason: fmt.Sprint(line), Took: time.Second})
	}
	r.Finish()
	if first := r.Differences[0]; len(r.Differences) != maxGroups+1 || first.Kind != "other" || first.Tasks != 80 || first.Example.Line != 1 {
		t.Errorf("%d groups; the first is %+v", len(r.Differences), first)
	}
	if r.Recorded != (Latencies{50, 99, 100}) || r.New != (Latencies{1, 1, 1}) {
		t.Errorf("%v, %v", r.Recorded, r.New)
	}
}
