package dispatch

import (
	"testing"
	"time"
	"uuid"

	"reparto/internal/wire/taskid"
)

func TestNames_ManyTasks_GetDifferentUUIDsOfTheirTime(t *testing.T) {
	now := time.Now()
	batch := make([]Submission, 10*idsPerAllocation+1)
	batch[3].Task.ID = "own"
	var n idGenerator
	n.assignIDs(batch, now)
	seen := map[string]bool{}
	for i := range batch {
		id := batch[i].Task.ID
		if seen[id] {
			t.Fatalf("%s comes twice", id)
		}
		seen[id] = true
		if i == 3 {
			continue
		}
		if created, ok := taskid.Time(id); !ok || created.UnixMilli() != now.UnixMilli() || uuid.MustParse(id)[8]>>6 != 0b10 {
			t.Errorf("%s was made at %v, %v; want %v", id, created, ok, now)
		}
	}
	if !seen["own"] {
		t.Error("a task lost its own ID")
	}
}
