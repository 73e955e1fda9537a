package api

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func changed(id string, state task.State, result int) *task.Record {
	return &task.Record{Task: task.Task{ID: id}, State: state, Outcome: task.Outcome{Result: make([]byte, result)}}
}

// A client that reads slowly gets each task once, in its latest state. The position that
// it would continue from never passes a change that it does not have.
func TestChanges_SlowClient_GetsLatestStates(t *testing.T) {
	c := changes{ready: make(chan struct{}, 1)}
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	c.Changed(changed("a", task.Queued, 0), at(1))
	c.Changed(changed("b", task.Queued, 0), at(2))
	c.Changed(changed("a", task.Running, 0), at(3))
	c.Changed(changed("a", task.Succeeded, 9), at(4))
	var got string
	for {
		r, since, err := c.take()
		if err != nil {
			t.Fatal(err)
		}
		if r == nil {
			break
		}
		got += fmt.Sprint(r.ID, " ", r.State, " ", max(since.Unix(), 0), "; ")
	}
	if want := "a SUCCEEDED 2; b QUEUED 0; "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if c.bytes != 0 || len(c.at) != 0 {
		t.Errorf("%d bytes and %d entries are left", c.bytes, len(c.at))
	}
}

func TestChanges_ClientDoesNotRead_MemoryIsBounded(t *testing.T) {
	c := changes{ready: make(chan struct{}, 1)}
	c.Changed(changed("large", task.Succeeded, 2*maxChangesBytes), time.Time{}) // one always fits
	if _, _, err := c.take(); err != nil {
		t.Fatal(err)
	}
	for i := range maxChangesBytes / 512 {
		c.Changed(changed(fmt.Sprint(i), task.Queued, 100), time.Time{})
	}
	if _, _, err := c.take(); !IsRefusal(err) || c.queue != nil {
		t.Errorf("%v with %d entries, want a refusal and none", err, len(c.queue))
	}
}
