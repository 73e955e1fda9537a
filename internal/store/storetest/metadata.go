package storetest

import (
	"bytes"

	"reparto/internal/core/task"
)

// withMetadata returns a task whose payload has this size, and whose metadata has only this key.
func withMetadata(state task.State, size int, key string) *task.Record {
	r := Full("t", state)
	r.Payload, r.PayloadBytes = bytes.Repeat([]byte("x"), size), size
	r.Metadata = map[string]string{key: "1"}
	return r
}

func replacing(r *task.Record, was task.State) task.Change {
	return task.Change{Record: r, Was: was, ReplacesContent: true}
}

func replacedMetadata(t T, b Backend) {
	var last *task.Record
	for _, size := range []int{5, 50_000} {
		Write(t, b, task.Change{Forget: "t"})
		Write(t, b, New(withMetadata(task.Running, size, "first")))
		was := task.Running
		for _, state := range []task.State{task.Expired, task.Queued, task.Cancelled, task.Failed} {
			last = withMetadata(state, size, state.String())
			for range 2 { // as after a write with an unknown fate
				Write(t, b, replacing(last, was))
				Want(t, b, "t", last)
			}
			was = state
		}
	}
	check(t, b, map[string]*task.Record{"t": last})
}

func replacedMetadataInOneWrite(t T, b Backend) {
	failed := withMetadata(task.Failed, 5, "second")
	Write(t, b, New(withMetadata(task.Running, 5, "first")), replacing(failed, task.Running))
	Want(t, b, "t", failed)
	running := withMetadata(task.Running, 5, "third")
	Write(t, b, replacing(withMetadata(task.Queued, 5, "third"), task.Failed), Later(running, task.Queued))
	check(t, b, map[string]*task.Record{"t": running})
}
