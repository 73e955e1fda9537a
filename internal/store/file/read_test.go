package file

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

// A read looks at several keys, and the task may move more than once meanwhile. More threads
// than cores make the system interrupt reads for long enough.
func TestGet_TaskFailsAndIsRetriedAgainAndAgain_IsAlwaysFound(t *testing.T) {
	const readers, moves = 8, 1000
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * readers))
	s := open(t, "data", vfs.NewMem())
	queued, failed := storetest.Small("t", task.Queued), storetest.Small("t", task.Failed)
	failed.Outcome.Result = make([]byte, resultInline+1)
	storetest.Write(t, s, storetest.New(queued))
	ctx, stop := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	for range readers {
		reading.Go(func() {
			for ctx.Err() == nil {
				if r, err := s.Get(t.Context(), "t"); r == nil || err != nil {
					t.Errorf("got %v, %v; want the task", r, err)
					stop()
				}
			}
		})
	}
	for n := 0; n < moves && ctx.Err() == nil; n += 2 {
		storetest.Write(t, s, storetest.Later(failed, task.Queued))
		storetest.Write(t, s, storetest.Later(queued, task.Failed))
	}
}
