package postgres

import (
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestWrite_NotesOfAnotherBalancersTask_AreIgnored(t *testing.T) {
	url := database(t)
	holder, other := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, holder, storetest.WithNotes(storetest.New(storetest.Noted("t", task.Running)), "n1", "one"))
	storetest.Write(t, other, storetest.WithNotes(task.Change{NotesOf: "t"}, "n1", "", "n2", "two"))
	storetest.WantNotes(t, other, "t", "n1", "one")
}

func TestSweep_OlderBalancerFinishedATask_DeletesOnlyItsNotes(t *testing.T) {
	s := open(t, database(t), "a")
	for id, state := range map[string]task.State{"left": task.Running, "running": task.Running, "finished": task.Failed} {
		storetest.Write(t, s, storetest.WithNotes(storetest.New(storetest.Noted(id, state)), "n1", "one"))
	}
	storetest.Write(t, s, storetest.Later(storetest.Small("left", task.Succeeded), task.Running)) // as if it had no notes
	storetest.WantNotes(t, s, "left", "n1", "one")
	if err := sweepNotes(t.Context(), s.reads); err != nil {
		t.Fatal(err)
	}
	storetest.WantNotes(t, s, "left")
	storetest.WantNotes(t, s, "running", "n1", "one")
	storetest.WantNotes(t, s, "finished", "n1", "one")
}
