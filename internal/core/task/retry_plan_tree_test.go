package task

import (
	"testing"
	"time"
)

// failedTree returns the tasks of a failed run by ID. The run has the children a and b, and each of these has two.
func failedTree() map[string]*History {
	tree := map[string]*History{}
	add := func(id string, children ...string) {
		h := &History{Record: &Record{State: Failed}, Saves: &Saves{}, Children: map[string]*History{}}
		h.Task = Task{ID: id, HasSaves: len(children) > 0, Durable: &Durable{}}
		h.SetRun(Run{Names: len(children)})
		for _, child := range children {
			h.Saves.Steps = append(h.Saves.Steps, Step{Name: child, Kind: ChildStep, Value: []byte(child)})
			h.Children[child] = tree[child]
		}
		tree[id] = h
	}
	for _, id := range []string{"a", "b"} {
		add(id + "1")
		add(id + "2")
		add(id, id+"1", id+"2")
	}
	add("run", "a", "b")
	return tree
}

func TestPlan_AnyTaskOfATreeWasInterrupted_Warns(t *testing.T) {
	for _, id := range []string{"none", "run", "a", "a1", "a2", "b", "b1", "b2"} {
		tree := failedTree()
		cancelled, want := tree[id]
		if want {
			cancelled.State, cancelled.Attempts = Cancelled, []Attempt{{Number: 1}}
		}
		run := tree["run"]
		p, err := run.Plan(Retry{From: "a"})
		if err != nil || p.Interrupted != want {
			t.Errorf("%s was interrupted: got %+v, %v", id, p, err)
		}
	}
}

func TestPlan_AnyDescendantWasNotRead_IsIncomplete(t *testing.T) {
	for _, id := range []string{"none", "a", "a1", "a2", "b", "b1"} {
		tree := failedTree()
		tree["b2"].State = Succeeded // a retry skips a child that has succeeded, so its steps need not be loaded
		unread, want := tree[id]
		if want {
			unread.Saves = nil
		}
		for _, from := range []string{"", "a"} {
			p, err := tree["run"].Plan(Retry{From: from})
			if err != nil || p.Incomplete != want {
				t.Errorf("%s was not read, from %q: got %+v, %v", id, from, p, err)
			}
		}
	}
}

func TestPlan_LastAttemptWasCutOff_WarnsOfNewKey(t *testing.T) {
	for why, want := range map[string]bool{ReasonAttemptTimeout: true, ReasonWorkerLost: true, "DECLINED": false} {
		run := failedTree()["run"]
		run.Outcome.Failure = &Failure{Reason: why}
		run.Attempts = []Attempt{{Number: 1, Failure: run.Outcome.Failure}}
		if p, err := run.Plan(Retry{From: FromEnd}); err != nil || p.Interrupted != want {
			t.Errorf("%s: got %+v, %v", why, p, err)
		}
	}
}

func TestPlan_OlderWorkersStepRanDuringKeptFailure_IsIncomplete(t *testing.T) {
	failed := time.Unix(1000, 0)
	for took, want := range map[time.Duration]bool{time.Second: false, 3 * time.Second: true} {
		run := failedTree()["a1"]
		run.Saves.Steps = []Step{{Name: "label", Kind: PlainStep, Ended: failed.Add(2 * time.Second), Took: took}}
		run.Failed = []FailedStep{{StepFailure: StepFailure{Name: "bank"}, Reported: failed, Kept: true}}
		if p, err := run.Plan(Retry{From: "label"}); err != nil || p.Incomplete != want {
			t.Errorf("the label took %v: got %+v, %v", took, p, err)
		}
	}
}
