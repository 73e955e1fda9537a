package server

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/auth"
	"reparto/internal/test/testkit"
)

func yearly(id, function string) *pb.Schedule {
	t := &pb.EnqueueTask{Function: function, Payload: []byte("secret"), Metadata: map[string]string{"rpc:x-api-key": "secret"}}
	return &pb.Schedule{ScheduleId: id, Cron: []string{"@yearly"}, Paused: true, Task: t}
}

// scheduleCalls returns the rows for schedules. They are about one of the principal bird, for
// sum, unless they say otherwise.
func (w *town) scheduleCalls() []row {
	const id = "shop.sum"
	schedules := pb.NewScheduleServiceClient(w.conn)
	about := func(name, function string, req proto.Message) row {
		return row{"ScheduleService." + name, func(ctx context.Context) error {
			if _, err := schedules.PutSchedule(w.as("bird"), &pb.PutScheduleRequest{Schedule: yearly(id, function)}); err != nil {
				w.t.Fatal(err)
			}
			method, _, _ := strings.Cut(name, ",")
			return w.conn.Invoke(ctx, "/reparto.v1.ScheduleService/"+method, req, &emptypb.Empty{})
		}}
	}
	return []row{
		about("PutSchedule", "sum", &pb.PutScheduleRequest{Schedule: yearly(id, "sum")}),
		about("PutSchedule, with another id", "sum", &pb.PutScheduleRequest{Schedule: yearly("bank", "sum")}),
		about("PutSchedule, for another function", "sum", &pb.PutScheduleRequest{Schedule: yearly(id, "pay")}),
		{"ScheduleService.GetSchedule, with the payload", func(ctx context.Context) error {
			resp, err := schedules.GetSchedule(ctx, &pb.GetScheduleRequest{ScheduleId: id})
			if err == nil && !strings.Contains(resp.String(), "secret") {
				return errWithheld
			}
			return err
		}},
		about("GetSchedule, with another id", "sum", &pb.GetScheduleRequest{ScheduleId: "bank"}),
		about("ListSchedules", "sum", &pb.ListSchedulesRequest{}),
		about("PreviewSchedule", "sum", &pb.PreviewScheduleRequest{Schedule: yearly("", "")}),
		about("PauseSchedule", "sum", &pb.PauseScheduleRequest{ScheduleId: id}),
		about("TriggerSchedule", "sum", &pb.TriggerScheduleRequest{ScheduleId: id}),
		about("TriggerSchedule, for another function", "pay", &pb.TriggerScheduleRequest{ScheduleId: id}),
		about("ResumeSchedule, for another function", "pay", &pb.ResumeScheduleRequest{ScheduleId: id}),
		about("BackfillSchedule, for another function", "pay", &pb.BackfillScheduleRequest{ScheduleId: id, FromTime: timestamppb.Now()}),
		about("DeleteSchedule", "sum", &pb.DeleteScheduleRequest{ScheduleId: id}),
	}
}

func TestSchedule_OwnerLosesARight_SkipsItsRuns(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		token, hash := auth.NewToken()
		entry := func(rights string) string { return fmt.Sprintf("  - {name: owner, tokens: [%s], %s}\n", hash, rights) }
		full := entry("submit: [sum], schedule: [mine]")
		w := at.town(full)
		w.tokens["owner"] = token
		schedules := pb.NewScheduleServiceClient(w.conn)
		if _, err := schedules.PutSchedule(w.as("owner"), &pb.PutScheduleRequest{Schedule: yearly("mine", "sum")}); err != nil {
			t.Fatal(err)
		}
		if list, err := schedules.ListSchedules(w.as("planner"), &pb.ListSchedulesRequest{}); err != nil || len(list.Schedules) > 0 {
			t.Errorf("a principal with another pattern: %v, %v", list, err)
		}
		file, err := os.ReadFile(w.file)
		if err != nil {
			t.Fatal(err)
		}
		var run *pb.ScheduleRun
		for _, c := range [][2]string{
			{entry("submit: [sum]"), "may not use the schedule mine"}, {entry("schedule: [mine]"), "may not submit"}, {"", "may not use"}, {full, "mine@"},
		} {
			w.write(strings.Replace(string(file), full, c[0], 1))
			testkit.Eventually(t, "the run has "+c[1], func() bool {
				resp, err := schedules.TriggerSchedule(w.as("admin"), &pb.TriggerScheduleRequest{ScheduleId: "mine", Overlap: pb.Overlap_OVERLAP_ALLOW})
				run = resp.GetRun()
				return err == nil && strings.Contains(run.Message+run.TaskId, c[1])
			})
		}
		if got, err := pb.NewTaskServiceClient(w.conn).GetTask(w.as("owner"), &pb.GetTaskRequest{TaskId: run.TaskId}); err != nil || got.Task.Owner != "owner" {
			t.Error(got, err)
		}
	})
}

func TestSchedule_CancelRunning_SparesTasksOfOtherPrincipals(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		const entry = "  - {name: %s, tokens: [%s], submit: [idle], schedule: [ours]}\n"
		tokenA, hashA := auth.NewToken()
		tokenB, hashB := auth.NewToken()
		w := at.town(fmt.Sprintf(entry+entry, "a", hashA, "b", hashB))
		w.tokens["a"], w.tokens["b"] = tokenA, tokenB
		schedules := pb.NewScheduleServiceClient(w.conn)
		put := func(who string) {
			if _, err := schedules.PutSchedule(w.as(who), &pb.PutScheduleRequest{Schedule: yearly("ours", "idle")}); err != nil {
				t.Fatal(err)
			}
		}
		trigger := func(who string, want codes.Code) (taskID string) {
			resp, err := schedules.TriggerSchedule(w.as(who), &pb.TriggerScheduleRequest{ScheduleId: "ours", Overlap: pb.Overlap_OVERLAP_CANCEL_RUNNING})
			if status.Code(err) != want {
				t.Errorf("trigger by %s: %v, want %v", who, err, want)
			}
			return resp.GetRun().GetTaskId()
		}
		put("a")
		trigger("b", codes.PermissionDenied)
		ofA := trigger("a", codes.OK)
		put("b")
		ofB := trigger("b", codes.OK)
		trigger("admin", codes.OK)
		for who, id := range map[string]string{"a": ofA, "b": ofB} {
			got, err := pb.NewTaskServiceClient(w.conn).GetTask(w.as(who), &pb.GetTaskRequest{TaskId: id})
			if state := got.GetTask().GetState(); err != nil || (state == pb.TaskState_TASK_STATE_CANCELLED) != (who == "b") {
				t.Errorf("task of %s: %v, %v", who, state, err)
			}
		}
	})
}
