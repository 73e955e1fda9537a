package e2e

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// taskChange is one way to change a task that is scheduled an hour ahead. `apply` makes the change, and `stays` reports
// whether the change is still in effect.
type taskChange struct {
	apply func(ctx context.Context, at *client.Client, id string) error
	stays func(ctx context.Context, at *client.Client, id string) (bool, error)
}

var taskChanges = map[string]taskChange{
	"signal": {
		apply: func(ctx context.Context, at *client.Client, id string) error {
			_, err := at.Send(ctx, id, client.Signal{Name: "paid", ID: "once"})
			return err
		},
		stays: func(ctx context.Context, at *client.Client, id string) (bool, error) {
			again, err := at.Send(ctx, id, client.Signal{Name: "paid", ID: "once"})
			return again.Existed, err
		},
	},
	"time": {
		apply: func(ctx context.Context, at *client.Client, id string) error {
			_, err := at.Reschedule(ctx, id, client.NewTime{Delay: 3 * time.Hour})
			return err
		},
		stays: func(ctx context.Context, at *client.Client, id string) (bool, error) {
			info, err := at.Get(ctx, id)
			return time.Until(info.RunAt) > 2*time.Hour, err
		},
	},
	"cancel": {
		apply: func(ctx context.Context, at *client.Client, id string) error {
			_, err := at.CancelTask(ctx, id)
			return err
		},
		stays: func(ctx context.Context, at *client.Client, id string) (bool, error) {
			info, err := at.Get(ctx, id)
			return info.State == client.Cancelled, err
		},
	},
}

// The test checks that an acknowledged change of a task survives the task's move to another balancer. With strict key
// order, one balancer (the "home") holds all tasks of a function. When the home stops, it moves them to another one.
//
// The test needs a change to arrive during that move. The end of a write to the store triggers two things: the home
// acknowledges the changes in that write, and it may begin the move. So the test sends each change as soon as the
// previous one is acknowledged.
func TestHome_TasksAreChangedWhileItMoves_AcknowledgedChangesStay(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	home := startRemote(t, url, "home", "--drain-timeout", "10m")
	home.client("functions", "limits", "f", "--key-order", "strict")
	home.WaitLine("home of a function")
	other := startNode(t, url, "other")
	other.expectNodes("home")
	home.expectNodes("other")
	startWorker(t, home.balancer, "slow", "--exec", "long=sleep 600")
	home.client("enqueue", "--id", "long", "long", "")
	testkit.Eventually(t, "a task runs that prolongs the drain", func() bool {
		return home.task("long").GetState() == pb.TaskState_TASK_STATE_RUNNING
	})
	atHome, atOther := dialClient(t, home.grpc), dialClient(t, other.grpc)
	ids := map[string][]string{}
	for name := range taskChanges {
		ids[name] = enqueueDelayed(t, atHome, name, 200)
	}

	home.database.Delay(20 * time.Millisecond)
	home.Signal(syscall.SIGTERM)
	var changing sync.WaitGroup
	for name, change := range taskChanges {
		changing.Go(func() {
			changed := 0
			for ; changed < len(ids[name]) && other.Count("tasks adopted") == 0; changed++ {
				if err := change.apply(t.Context(), atHome, ids[name][changed]); err != nil {
					t.Errorf("%s: %v", ids[name][changed], err)
				}
			}
			for _, id := range ids[name][:changed] {
				stays, err := change.stays(t.Context(), atOther, id)
				if err != nil || !stays {
					t.Errorf("%s has lost its change: %v", id, err)
				}
			}
		})
	}
	changing.Wait()
	other.WaitLine("tasks adopted")
}

func enqueueDelayed(t *testing.T, at *client.Client, prefix string, n int) (ids []string) {
	t.Helper()
	var tasks []client.DurableTask
	for i := range n {
		id := fmt.Sprint(prefix, i)
		ids = append(ids, id)
		tasks = append(tasks, client.DurableTask{ID: id, Function: "f", Key: id, Delay: time.Hour})
	}
	for _, e := range at.EnqueueAll(t.Context(), tasks) {
		if e.Err != nil {
			t.Fatal(e.Err)
		}
	}
	return ids
}
