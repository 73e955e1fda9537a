package schedules

import (
	"testing"

	"reparto/internal/test/testkit"
)

func TestTask_EveryField_ComesBack(t *testing.T) {
	var task Task
	testkit.Fill(t, &task)
	wire := task.wire()
	for _, line := range testkit.Differences(taskOf(wire), task) {
		t.Error(line)
	}
	// Each run has its own ID and times, and the payload is part of the schedule.
	if unset := testkit.UnsetFields(wire, "task_id", "after", "fresh_id", "age", "run_at", "delay", "expire_time", "text", "payload_ref"); unset != nil {
		t.Errorf("a schedule's task can't have %v", unset)
	}
}
