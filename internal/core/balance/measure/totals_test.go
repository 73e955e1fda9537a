package measure

import (
	"testing"

	"reparto/internal/core/task"
)

func TestUnhandled_Children_CountOnlyIfDetached(t *testing.T) {
	var totals Totals
	for _, parent := range []*task.Parent{nil, {ID: "p"}, {ID: "p", Detached: true}} {
		for _, state := range []task.State{task.Succeeded, task.Failed, task.Expired, task.Expired, task.Cancelled} {
			totals.CountOutcome(state, parent)
		}
	}
	sum := totals.Plus(totals, 1)
	if failed, expired := sum.Unhandled(); failed != 4 || expired != 8 || sum.Failed != 6 || sum.Expired != 12 {
		t.Errorf("%d failed and %d expired tasks are unhandled, of %+v", failed, expired, sum)
	}
}
