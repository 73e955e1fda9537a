package link

import (
	"fmt"
	"testing"
	"testing/synctest"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
)

// TestResults_ManyOfTwoWorkers_KeepOutputAndWorker: messages are full and leave out repeated
// IDs, and the later rounds reuse the memory of the first.
func TestResults_ManyOfTwoWorkers_KeepOutputAndWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		const each = dispatch.MaxLinkTasks + 1
		workers := []*worker{b.work(t, "v", each, nil, "f"), b.work(t, "w", each, nil, "f")}
		meet()
		var tasks, results int // the most in one message
		n.watch(func(_, _ string, m *linkpb.Message) {
			tasks, results = max(tasks, len(m.Assign.GetTasks())), max(results, len(m.Results.GetResults()))
		})
		for round := range 2 {
			c, batch := newClient(), make([]dispatch.Submission, 2*each)
			for i := range batch {
				batch[i] = dispatch.Submission{Number: uint64(i), Task: newTask("f")}
			}
			a.Submit(c, batch)
			for _, w := range workers {
				w.task(t, (round+1)*each-1)
			}
			b.Link.mu.Lock() // so that one message has results of both
			for _, w := range workers {
				for _, x := range w.got[round*each:] {
					w.answer(x, fmt.Sprint(w.WorkerID(), x.TaskID))
				}
			}
			b.Link.mu.Unlock()
			for _, s := range batch {
				c.succeeded(t, s.Number, fmt.Sprint(c.outcome(t, s.Number).WorkerID, s.Task.ID))
			}
		}
		n.disturb(nil)
		if tasks != dispatch.MaxLinkTasks || results != dispatch.MaxLinkTasks {
			t.Errorf("messages had up to %d tasks and %d results, want %d", tasks, results, dispatch.MaxLinkTasks)
		}
	})
}

// TestResults_OfEarlierConversation_NameTheirTask: the owner may no longer know the token.
func TestResults_OfEarlierConversation_NameTheirTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := newNetwork(), newClient()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		a.submit(t, c, 1, newTask("f"))
		x := w.task(t, 0)
		a.end.connect(false)
		w.answer(x, "done")
		meet()
		n.watch(func(_, _ string, m *linkpb.Message) {
			for _, r := range m.Results.GetResults() {
				if r.TaskId != x.TaskID {
					t.Errorf("the result names task %q, want %s", r.TaskId, x.TaskID)
				}
			}
		})
		a.end.connect(true)
		c.succeeded(t, 1, "done")
	})
}
