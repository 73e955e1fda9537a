package api_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

const branchLevels = 3

// branches is a workflow of nested tasks. Each task starts a sleeping child, "side". The task then calls a second
// child, "next", which does the same one level deeper. At the depth branchLevels, "next" fails instead.
type branches struct {
	ids sync.Map // the ID of each task, by its payload
}

func (b *branches) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	payload := string(t.Payload)
	b.ids.Store(payload, t.ID)
	if strings.HasPrefix(payload, "side") {
		return nil, worker.Sleep(ctx, "settle", time.Hour)
	}
	level := strings.Count(payload, ">")
	if level == branchLevels {
		time.Sleep(time.Second) // let the "side" child of each level start before this task fails
		return nil, errors.New("down")
	}
	_, err := worker.Start(ctx, "side", worker.ChildTask{Function: "ask", Payload: fmt.Append(nil, "side", level)})
	if err != nil {
		return nil, err
	}
	return worker.Call(ctx, "next", worker.ChildTask{Function: "ask", Payload: []byte(strings.Repeat(">", level+1))})
}

func (b *branches) id(payload string) string {
	id, _ := b.ids.Load(payload)
	return fmt.Sprint(id)
}

func TestRepair_ChildOfAnyAncestorIsDeleted_WarnsAndRefusesAnEndUser(t *testing.T) {
	for level, want := range [branchLevels]string{"run > side", "run > next > side", "run > next > next > side"} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &branches{}
				r := startRun(t, "alice", b.handle)
				time.Sleep(time.Minute)
				repair := b.id(strings.Repeat(">", branchLevels)) + " --from :end"
				r.text(r.repair("alice", repair+" --dry-run"))
				side := &pb.DeleteTaskRequest{TaskId: b.id(fmt.Sprint("side", level))}
				r.text(r.tasks.DeleteTask(r.as("staff"), side))

				resp, err := r.repair("staff", repair+" --dry-run")
				if !slices.Equal(resp.GetPlan().GetDeletedChildren(), []string{want}) {
					t.Errorf("the plan: %v, %v", resp.GetPlan(), err)
				}
				_, err = r.repair("alice", repair)
				if status.Code(err) != codes.PermissionDenied {
					t.Errorf("the user's repair: %v", err)
				}
				r.wantState("run", pb.TaskState_TASK_STATE_FAILED)
			})
		})
	}
}
