package retentionmark

import (
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
)

func TestMarked_Metadata_HasTheMarkIfThereIsRoom(t *testing.T) {
	many := map[string]string{}
	for i := range maxEntries + 1 {
		many[strconv.Itoa(i)] = ""
	}
	for name, c := range map[string]struct {
		given map[string]string
		want  bool
	}{
		"none":  {nil, true},
		"some":  {map[string]string{"a": "b"}, true},
		"many":  {many, false},
		"large": {map[string]string{"a": strings.Repeat("b", maxBytes)}, false},
	} {
		marked := Marked(c.given, time.Hour)
		if Matches(marked, time.Hour) != c.want || Matches(marked, time.Minute) || Matches(c.given, time.Hour) {
			t.Errorf("%s: the mark is %q, and %q in the argument", name, marked[Key], c.given[Key])
		}
		if !maps.Equal(Unmarked(marked), c.given) || Matches(marked, time.Hour) != c.want {
			t.Errorf("%s: Unmarked has kept the mark, or modified its argument", name)
		}
	}
}
