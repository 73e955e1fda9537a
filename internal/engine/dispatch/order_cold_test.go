package dispatch

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

func TestStrictOrder_FileSetsItBesideAColdBacklog_OrdersLaterTasksInBoundedMemory(t *testing.T) {
	const backlog, later = testWarm + 100, 30
	for _, keys := range []int{1, backlog / 2} {
		for _, restart := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s, limits := newBacklogStore(memory.New()), map[string]task.FunctionLimits{"f": {KeyOrder: task.StrictOrder}}
				d := s.open(t)
				enqueueBacklog(t, d, backlog, func(i int, tk *task.Task) { tk.Key = fmt.Sprint(i % keys) })
				if d.SetFileLimits(limits); restart {
					o := d.Options()
					d.Close()
					o.FileLimits = limits
					d = open(t, o)
				}
				enqueueBacklog(t, d, later, func(i int, tk *task.Task) {
					*tk = backlogTask(backlogID(backlog+i), backlogID(backlog+i))
					tk.Key, tk.Priority = "0", task.Idle-i%task.Idle
				})
				ses := attach(t, d, "other", 1, "f")
				first := assigned(t, ses)
				answer(ses, first, "")
				ses.Drain()
				if synctest.Wait(); warmTasks(d) > testWarm {
					t.Errorf("%d keys: %d tasks are in memory", keys, warmTasks(d))
				}
				ses.Detach(ErrLeft)
				ids := drainBacklog(t, d, d.Info().Queued+d.Info().Scheduled)
				if ids = slices.DeleteFunc(ids, func(id string) bool { return id < backlogID(backlog) }); len(ids) < later-1 || !slices.IsSorted(ids) {
					t.Errorf("%d keys: the later tasks ran in the order %v", keys, ids)
				}
			})
		}
	}
}
