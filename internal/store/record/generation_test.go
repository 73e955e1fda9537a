package record

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestNeeds_EachKindOfField_NamesTheFirstGenerationThatReadsIt(t *testing.T) {
	later := func(kind tag) string { return string([]byte{byte(100 | kind), 1, 7}) }
	for name, c := range map[string]struct {
		durable task.Durable
		want    int
	}{
		"plain":            {task.Durable{Retention: time.Hour}, 1},
		"failed retention": {task.Durable{FailedRetention: time.Hour}, 3},
		"after":            {task.Durable{After: &task.After{IDs: []string{"a"}, Count: 1}}, 3},
		"manual":           {task.Durable{Manual: true}, 4},
		"child":            {task.Durable{Run: &task.Run{Parent: task.Parent{ID: "p"}}}, 4},
		"clean-up":         {task.Durable{Run: &task.Run{Parent: task.Parent{ID: "p", CleanUp: true}}}, 5},
		"dormant":          {task.Durable{Run: &task.Run{Dormant: true}}, 6},
		"may skip":         {task.Durable{Unknown: later(maySkip)}, 3},
		"must know":        {task.Durable{FailedRetention: time.Hour, Unknown: later(mustKnow)}, Generation},
	} {
		r := &task.Record{Task: task.Task{Function: "f", Owner: "o", Key: "k", Durable: &c.durable}, State: task.Queued}
		if got, stored := Needs(r), ValueNeeds(Append(nil, r, false)); got != c.want || stored != c.want {
			t.Errorf("%s: the task needs %d and its value %d, want %d", name, got, stored, c.want)
		}
	}
}
