package balance

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// These tests have 140 tasks of one key, which run in order. The first task runs, and a bulk cancel selects the next
// 129.
const lineTasks, firstUnselected = 140, 130

func holdSelected(t *testing.T, r *coldRig) {
	t.Helper()
	for n := 1; n < firstUnselected; n++ {
		id, until := r.task(n, "").ID, r.now.Add(time.Minute)
		if ref, warm := r.s.Find(id); warm {
			r.s.FreezeForCancel(r.now, ref, until)
		} else {
			r.s.Pager.FreezeStored(must(r.store.Get(t.Context(), id)), until)
		}
	}
}

func TestColdLines_BulkCancelIsDisturbed_OthersStartWithoutAWait(t *testing.T) {
	for name, disturb := range map[string]func(*testing.T, *coldRig){
		"the call is repeated":       holdSelected,
		"an unselected task is read": func(_ *testing.T, r *coldRig) { r.read(r.task(lineTasks-1, "").ID) },
		"another balancer has a selected task of the key": func(t *testing.T, r *coldRig) {
			other := must(r.store.Get(t.Context(), r.task(firstUnselected, "").ID))
			other.ID = "other"
			other.Journal.ID++
			r.s.Pager.FreezeStored(other, r.now.Add(time.Minute))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLineRig(t, Options{Window: 4}, lineTasks, 1)
			r.join("f", 1, 0)
			r.settle()
			holdSelected(t, r)
			disturb(t, r)

			for n := 1; n < firstUnselected; n++ {
				r.read(r.task(n, "").ID)
				ref, _ := r.s.Find(r.task(n, "").ID)
				r.s.Cancel(r.now, ref, task.ReasonCancelled)
				r.drain()
			}
			r.advance(2 * time.Second)
			r.write()
			r.drain()

			want := []string{r.task(0, "").ID}
			for n := firstUnselected; n < lineTasks; n++ {
				want = append(want, r.task(n, "").ID)
			}
			if !slices.Equal(r.started["f"], want) {
				t.Errorf("%v have started, want %v", r.started["f"], want)
			}
		})
	}
}

func TestColdLines_CancellationNeverComes_HoldsEndAndFreeTheirMemory(t *testing.T) {
	r := newLineRig(t, Options{Window: 4}, lineTasks, 1)
	r.join("f", 1, 0)
	r.settle()
	before := r.s.Memory().Keys
	holdSelected(t, r)
	if held := r.s.Memory().Keys - before; held <= 0 || held > 8*lineTasks {
		t.Errorf("the freezes count %d bytes, want a few for each task", held)
	}

	r.advance(time.Minute + time.Second)
	r.write()

	if left := r.s.Memory().Keys - before; left != 0 {
		t.Errorf("the freezes still count %d bytes", left)
	}
	r.drain()
	if len(r.started["f"]) != lineTasks {
		t.Errorf("%d tasks have started, want %d", len(r.started["f"]), lineTasks)
	}
}
