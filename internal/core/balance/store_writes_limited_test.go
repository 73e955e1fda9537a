package balance

import (
	"testing"

	"reparto/internal/core/task"
)

func TestChanges_FunctionHasAnOrder_SayThatItIsLimited(t *testing.T) {
	r := newColdRig(t, Options{})
	r.s.LimitFunction(r.now, "f", task.FunctionLimits{KeyOrder: task.StrictOrder})
	for n, function := range []string{"f", "g"} {
		tk := r.task(n, "")
		tk.Function = function
		if _, _, err := r.s.Submit(r.now, tk); err != nil {
			t.Fatal(err)
		}
	}
	if changes := r.s.Writes.Changes(nil); len(changes) != 2 || !changes[0].Limited || changes[1].Limited {
		t.Errorf("%+v", changes)
	}
}
