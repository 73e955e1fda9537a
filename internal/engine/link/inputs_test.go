package link

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// A peer of an older version announces no offer with notes, like one with only older workers.
func TestHandover_TaskWithInputs_GoesOnlyToAWorkerThatTakesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a := start(t, n, "a", dispatch.Options{Store: memory.New(), Blobs: fakeBlobs{}}, Options{Blobs: "one"})
		b := start(t, n, "b", dispatch.Options{}, Options{})
		blob, bad := &task.Blob{Key: "result", Size: 1 << 30, SHA256: [32]byte{1}}, &task.Failure{Reason: "BAD", Message: "no good"}
		results := map[string]dispatch.Result{
			"small": {Output: []byte("out")}, "large": {Blob: blob, JSONString: true}, "bad": {Failure: bad},
		}
		a.enqueue(t, "small", "large", "bad")
		a.work(t, "first", 3, func(a dispatch.Assignment) dispatch.Result { return results[a.TaskID] }, "f")
		batch := []dispatch.Enqueuing{{Task: newTask("g")}, {Task: newTask("g")}}
		batch[0].Task.Durable = &task.Durable{After: &task.After{IDs: []string{"small", "large", "bad"}, Count: 3, Open: 3, Always: true}}
		batch[1].Task.Durable = &task.Durable{After: &task.After{IDs: []string{"small"}, Count: 1, Open: 1, Pipe: true}}
		batch[1].Task.Payload = nil
		a.Enqueue(t.Context(), batch)

		old := b.work(t, "old", 5, nil, "g")
		meet()
		if got := old.task(t, 0); old.count() != 1 || string(got.Payload) != "out" || got.Inputs != nil {
			t.Fatalf("the older worker has %d tasks, the first %+v; want only the pipe", old.count(), got)
		}
		w, err := b.Attach(dispatch.Registration{WorkerID: "new", Slots: 1, Functions: []string{"g"}, Notes: true})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		var f dispatch.Frame
		for len(f.Assign) == 0 {
			if err := w.Next(&f); err != nil {
				t.Fatal(err)
			}
		}
		want := []dispatch.Input{
			{Input: task.Input{TaskID: "small", State: task.Succeeded, Result: []byte("out")}},
			{
				Input:    task.Input{TaskID: "large", State: task.Succeeded, Blob: blob, JSONString: true},
				Download: &dispatch.Download{URL: "http://blobs/result", Blob: blob},
			},
			{Input: task.Input{TaskID: "bad", State: task.Failed, Failure: bad}},
		}
		if got := f.Assign[0].Inputs; !reflect.DeepEqual(got, want) || old.count() != 1 {
			t.Errorf("inputs: %+v", got)
		}
	})
}

func TestHandover_ResultIsAJSONString_KeepsItsMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := newNetwork(), newClient()
		a := start(t, n, "a", dispatch.Options{}, Options{})
		b := start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 1, func(a dispatch.Assignment) dispatch.Result {
			return dispatch.Result{Output: []byte(`"Ada"`), JSONString: a.TaskID == "marked"}
		}, "f")
		meet()
		for i, id := range []string{"marked", "plain"} {
			sent := newTask("f")
			sent.ID = id
			a.submit(t, c, uint64(i), sent)
			if o := c.outcome(t, uint64(i)); o.State != task.Succeeded || o.JSONString != (id == "marked") {
				t.Errorf("%s: got %+v", id, o)
			}
		}
	})
}
