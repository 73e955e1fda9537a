package console

import (
	"net/http"
	"net/url"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
)

// wholeFilter has each condition, except no_parent, which a parent excludes.
var wholeFilter = filter{
	ID: "order", State: "SCHEDULED", Function: "f", Key: "acme", Reason: "BUG", ErrorType: "KeyError", Owner: "shop",
	Worker: "w1", Metadata: "a=b", ErrorMessage: "line 1\nline 2", After: "first", Waiting: "true", Manual: "true",
	From: "2020-01-01T10:00", To: "2200-01-01T10:00:30", ChangedBefore: "2200-02-01T10:00", Parent: "run",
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
	selected := selectedBy(t, f.query()).ProtoReflect()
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
