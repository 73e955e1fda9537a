package file

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

// A cancelled Write must not make the store reopen its database. Reopening replays the write-ahead log, which takes
// long on a slow machine. A single Write that times out would then cause a long outage.
func TestWrite_CallerLeavesAtAnyRead_KeepsTheDatabaseOpen(t *testing.T) {
	read := int64(1)
	for leaveDeletion(t, read) {
		read++
	}
	if read == 1 {
		t.Error("the deletion has not read the disk")
	}
}

// leaveDeletion checks that the database stays open after a cancelled Write. It starts a Write that deletes a task, and
// cancels that Write during its nth disk read, where n is `read`. It returns false if the Write makes fewer reads.
func leaveDeletion(t *testing.T, read int64) bool {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	var reads atomic.Int64 // counts down to the read that hangs
	answer := make(chan struct{})
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && reads.Add(-1) == 0 {
			leave()
			<-answer
		}
		return nil
	}))
	s := openWith(t, "data", Options{FS: fs, Memory: 2 << 20, alwaysApart: true})
	r := storetest.Small("t", task.Succeeded)
	r.Outcome.Result = make([]byte, minApartBytes)
	storetest.Write(t, s, storetest.New(r))
	in := s.current.Load()
	if err := in.flush(nil); err != nil {
		t.Fatal(err)
	}
	reads.Store(read)
	_, err := s.Write(ctx, []task.Change{{Forget: "t"}})
	close(answer)
	left := ctx.Err() != nil
	if err != nil && !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	storetest.Write(t, s, task.Change{Forget: "t"})
	if in.dead() {
		t.Errorf("read %d: the database was given up: %v", read, in.cause)
	}
	storetest.Want(t, s, "t", nil)
	return left
}
