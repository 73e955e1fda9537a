package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

// wholeFilter has each condition, except no_parent, which a parent excludes.
var wholeFilter = filter{
	ID: "order", State: "SCHEDULED", Function: "f", Key: "acme", Reason: "BUG", ErrorType: "KeyError", Owner: "shop",
	Worker: "w1", Metadata: "a=b", ErrorMessage: "line 1\nline 2", After: "first", Waiting: "true", Manual: "true",
	From: "2020-01-01T10:00", To: "2200-01-01T10:00:30", ChangedBefore: "2200-02-01T10:00", Parent: "run",
	ErrorGroup: task.GroupOfMessage("busy", 0).String(), Unhandled: "true", IgnoreCase: "true",
}

// selectedBy returns the tasks that the fields of a form select.
func selectedBy(t *testing.T, sent url.Values) *pb.TaskFilter {
	t.Helper()
	selected, err := request{&http.Request{Form: sent}}.filter().wire()
	if err != nil {
		t.Fatal(err)
	}
	return selected
}

func TestFilter_EachFieldOfTheContract_HasAParameter(t *testing.T) {
	f := wholeFilter
	f.NoParent = "true"
	sent := selectedBy(t, f.query())
	sent.CountedAt = timestamppb.Now() // the form of a change carries it
	selected := sent.ProtoReflect()
	fields := selected.Descriptor().Fields()
	for i := range fields.Len() {
		if !selected.Has(fields.Get(i)) {
			t.Errorf("no parameter sets %s", fields.Get(i).Name())
		}
	}
}

func TestFilter_NextSearch_KeepsEachCondition(t *testing.T) {
	s := open(t, memory.New(), nil)
	_, _, page := s.get("tasks?" + wholeFilter.query().Encode())
	got, want := selectedBy(t, s.fieldsOfForm(page, "tasks")), selectedBy(t, wholeFilter.query())
	if !proto.Equal(got, want) {
		t.Errorf("the form selects %v, want %v", got, want)
	}
}

func TestFilter_TimeOfASharedLink_GetsAnInputThatABrowserKeeps(t *testing.T) {
	s := open(t, memory.New(), nil)
	for given, want := range map[string]string{
		"2027-01-31T18:00:00Z":        `type="datetime-local" value="2027-01-31T18:00:00"`,
		"2027-01-31 18:00 +01:00":     `type="datetime-local" value="2027-01-31T17:00:00"`,
		"2027-01-31":                  `type="datetime-local" value="2027-01-31T00:00:00"`,
		"2027-01-31T18:00:00.25Z":     `type="datetime-local" value="2027-01-31T18:00:00.25"`,
		"2027-01-31T18:00:00.000001Z": `type="text" value="2027-01-31T18:00:00.000001Z"`,
	} {
		for _, name := range []string{"from", "to", "changed_before"} {
			query := url.Values{name: {given}, "children": {"true"}}
			_, _, page := s.get("tasks?" + query.Encode())
			if !strings.Contains(page, `name="`+name+`" `+want) {
				t.Errorf("%s=%s: the page has no input with %s", name, given, want)
			}
			if got := selectedBy(t, s.fieldsOfForm(page, "tasks")); !proto.Equal(got, selectedBy(t, query)) {
				t.Errorf("%s=%s: the next search selects %v", name, given, got)
			}
		}
	}
}
