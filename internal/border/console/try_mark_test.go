package console

import (
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/wire/jsonstring"
)

func TestTry_MarkedPayload_KeepsItsMarkUnlessItIsEdited(t *testing.T) {
	original := plain("original", task.Failed, "BUG", nil)
	original.Payload = []byte(`"Ada"`)
	original.Metadata = jsonstring.Marked(nil, original.Payload)
	mark := original.Metadata[task.PayloadMark]
	store := memory.New()
	storetest.Write(t, store, storetest.New(original))
	s := open(t, store, nil)
	if _, _, page := s.get("try?task=original"); mark == "" || !strings.Contains(page, `name="mark" value="`+mark+`"`) {
		t.Fatalf("the form lacks the mark %q: %s", mark, page)
	}
	for payload, want := range map[string]string{`"Ada"`: mark, `"Bob"`: ""} {
		_, at, _ := s.post("try", "function", "f", "payload", payload, "limit", "300", "mark", mark)
		r, err := s.backend.Task(t.Context(), strings.TrimPrefix(at, "tasks/"))
		if err != nil || r.Metadata[task.PayloadMark] != want {
			t.Errorf("for %s, got %+v and %v", payload, r, err)
		}
	}
}
