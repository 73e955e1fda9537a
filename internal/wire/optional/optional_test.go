package optional

import (
	"reflect"
	"testing"
	"time"

	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
)

type task struct {
	Key      string
	Priority int
	Metadata map[string]string
	RunAt    time.Time
	Delay    time.Duration
}

func TestMerge_LaterOptions_ReplaceOnlyWhatTheySet(t *testing.T) {
	first := task{Key: "a", Priority: 1, Metadata: map[string]string{"x": "1", "y": "1"}, RunAt: time.Unix(1, 0)}
	second := task{Priority: 2, Metadata: map[string]string{"y": "2"}, Delay: time.Hour}
	both := task{Key: "a", Priority: 2, Metadata: map[string]string{"x": "1", "y": "2"}, Delay: time.Hour}
	for count, want := range []task{{}, first, both, both} {
		if got := Merge([]task{first, second, {}}[:count]); !reflect.DeepEqual(got, want) {
			t.Errorf("%d options give %+v, want %+v", count, got, want)
		}
	}
	if first.Metadata["y"] != "1" {
		t.Error("the caller's map has changed")
	}
}
