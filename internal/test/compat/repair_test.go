//go:build unix

package compat

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestRepair_BesideTheLastReleaseWithout_ChangesNothing(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	release := released(t, "9c8046e6")
	url, dir := servers.SharedPostgres(t).Database(t), t.TempDir()
	old := release.open(t, url, dir, "--node", "old")
	f := &filler{balancer: today(t).open(t, url, dir), report: newReport(), round: "only"}
	retry := &pb.RetryTaskRequest{TaskId: f.addDeclined().GetTaskId(), FromName: "seed"}
	dry := &pb.RepairTaskRequest{Retry: retry, DryRun: true}
	if _, err := old.tasks().RepairTask(old.as(operator), dry); status.Code(err) != codes.Unimplemented {
		t.Errorf("a dry run at the older balancer: %v", err)
	}
	_, err := f.tasks().RepairTask(f.as(operator), &pb.RepairTaskRequest{Retry: retry, KeepFailures: true})
	if !strings.Contains(status.Convert(err).Message(), "too old") {
		t.Errorf("kept failures beside it: %v", err)
	}
	plan := must(f.tasks().RepairTask(f.as(operator), dry))(t).GetRetry().GetPlan()
	if len(plan.GetForgottenFailures()) != 2 || f.get(retry.GetTaskId()).GetState() != pb.TaskState_TASK_STATE_FAILED {
		t.Errorf("the plan is %v, and the task %v", plan, f.get(retry.GetTaskId()))
	}
}
