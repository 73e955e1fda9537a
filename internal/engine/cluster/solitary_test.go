package cluster

import (
	"testing"

	"reparto/internal/core/task"
)

func TestSolitary_OnlyIfNoOtherBalancerCanRunATask(t *testing.T) {
	var c Cluster
	want := func(when string, solitary bool) {
		if c.Solitary() != solitary {
			t.Errorf("%s: want %v", when, solitary)
		}
	}
	own, released := task.JournalInfo{Holder: "a", Mine: true, Connected: true}, task.JournalInfo{}
	other := task.JournalInfo{Journal: task.Journal{ID: 2}, Holder: "b"}
	c.company.see([]task.JournalInfo{own, released})
	want("alone", true)
	c.company.see([]task.JournalInfo{own, other})
	want("beside one that may only have lost its connection", false)
	c.company.adopted(other.ID)
	want("after its adoption", true)
	other.Connected = true
	c.company.see([]task.JournalInfo{own, other})
	c.company.adopted(other.ID)
	want("after one that may have handed tasks to this one", false)
}
