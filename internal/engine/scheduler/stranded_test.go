package scheduler

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestRun_FunctionIsCorrected_DoesNotWaitForTheOldTask(t *testing.T) {
	for overlap, want := range map[schedule.Overlap]int{schedule.Skip: 1, schedule.QueueOne: 2} {
		synctest.Test(t, func(t *testing.T) {
			n := start(t, dispatch.Options{}, Options{})
			n.put(schedule.Definition{Function: "misspelt", Overlap: overlap})
			n.pass(3 * time.Minute)
			if active := n.get().Active; len(active) != 1 {
				t.Fatalf("a task of the present function must hold up the schedule; got %v", active)
			}
			n.put(schedule.Definition{Overlap: overlap})
			if ran := n.pass(time.Minute); len(ran) != want {
				t.Errorf("policy %d: %v ran, want %d", overlap, ran, want)
			}
			s := n.get()
			if old := s.History[0]; !strings.Contains(old.Message, "misspelt has no worker") || must(n.d.Task(t.Context(), s.TaskID(old))).State != task.Queued {
				t.Errorf("the old run is %+v; want the reason, and its task still queued", old)
			}
		})
	}
}

func TestRun_TaskOfTheOldFunctionCanRun_HoldsUpTheSchedule(t *testing.T) {
	for name, busy := range map[string]bool{"it runs": false, "it waits for a slot": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := start(t, dispatch.Options{}, Options{})
				must(n.d.Attach(dispatch.Registration{WorkerID: "slow", Functions: []string{"old"}, Slots: 1}))
				if busy {
					n.put(schedule.Definition{ID: "other", Function: "old"})
					n.pass(time.Minute)
				}
				n.put(schedule.Definition{Function: "old"})
				n.pass(time.Minute)
				n.put(schedule.Definition{})
				if ran := n.pass(3 * time.Minute); len(ran) > 0 {
					t.Errorf("%v ran beside it", ran)
				}
			})
		})
	}
}
