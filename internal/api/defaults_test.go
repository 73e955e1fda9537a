package api_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/apitest"
)

func (h *house) setDefaults(function string, attempts int32, timeout, retention time.Duration) error {
	_, err := h.admin.SetFunctionLimits(h.ctx, &pb.SetFunctionLimitsRequest{Function: function, Limits: &pb.FunctionLimits{
		DefaultMaxAttempts: attempts, DefaultAttemptTimeout: durationpb.New(timeout), DefaultRetention: durationpb.New(retention),
	}})
	return err
}

func (h *house) mustSetDefaults(function string, attempts int32, timeout, retention time.Duration) {
	h.t.Helper()
	if err := h.setDefaults(function, attempts, timeout, retention); err != nil {
		h.t.Fatal(err)
	}
}

// wantOptions compares the attempts, the attempt timeout and the retention of a stored task.
func (h *house) wantOptions(id, want string) {
	h.t.Helper()
	r, err := h.d.Task(h.ctx, id)
	if err != nil {
		h.t.Fatal(err)
	}
	if got := fmt.Sprint(r.MaxAttempts, r.AttemptTimeout, r.Durable.Retention); got != want {
		h.t.Errorf("%s has %s, want %s", id, got, want)
	}
}

func TestFunctionDefaults_DurableTasks_ApplyToThoseThatNameNone(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	h.mustSetDefaults("f", 7, time.Minute, time.Hour)
	h.mustSetDefaults("next", 0, 2*time.Minute, 2*time.Hour)
	own := &pb.EnqueueTask{Function: "f", TaskId: "own", MaxAttempts: 3, AttemptTimeout: durationpb.New(time.Hour), Retention: durationpb.New(24 * time.Hour)}
	plain := &pb.EnqueueTask{Function: "f", TaskId: "plain", OnFinish: &pb.Callback{Function: "next"}}
	if _, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{plain, own, {Function: "g", TaskId: "other"}}}); err != nil {
		t.Fatal(err)
	}
	h.wantOptions("plain", "7 1m0s 1h0m0s")
	h.wantOptions("own", "3 1h0m0s 24h0m0s")
	h.wantOptions("other", "3 0s 24h0m0s")
	schedules := pb.NewScheduleServiceClient(h.conn)
	if _, err := schedules.PutSchedule(h.ctx, &pb.PutScheduleRequest{Schedule: &pb.Schedule{ScheduleId: "s", Cron: []string{"@yearly"}, Task: &pb.EnqueueTask{Function: "f"}}}); err != nil {
		t.Fatal(err)
	}

	h.mustSetDefaults("f", 9, 0, 0)
	run, err := schedules.TriggerSchedule(h.ctx, &pb.TriggerScheduleRequest{ScheduleId: "s"})
	if err != nil {
		t.Fatal(err)
	}
	h.wantOptions(run.GetRun().GetTaskId(), "9 0s 24h0m0s")
	h.worker("w", 1, "f").Work(apitest.Echo)
	done := h.finish(h.ctx, plain) // a repeat
	h.wantOptions("plain", "7 1m0s 1h0m0s")
	h.wantOptions(done.GetCallbackTaskId(), "7 2m0s 2h0m0s")
}

func TestFunctionDefaults_SubmittedTask_GetsAttemptsAndTimeout(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	h.mustSetDefaults("f", 2, time.Minute, 0)
	h.worker("w", 1, "f").Work(func(a *pb.AssignTask) *pb.TaskResult {
		limited := a.GetAttemptRemainingMs() > 0 && a.GetAttemptRemainingMs() <= time.Minute.Milliseconds()
		return &pb.TaskResult{Failure: &pb.Failure{Message: fmt.Sprint(limited), Retry: true, RetryAfterMs: 1}}
	})
	got, err := h.tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "f"}) // the deadline of h.ctx would come first
	if err != nil || got.GetAttempt() != 2 || got.GetFailure().GetMessage() != "true" {
		t.Errorf("%v, %v; want two attempts of at most a minute", got, err)
	}
}

func TestFunctionDefaults_ServiceCall_IsRepeatedOnlyIfItsMethodAllows(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	const once, again = "/a.B/Once", "/a.B/Again"
	h.register(&pb.Register{WorkerId: "w", Slots: 9, Functions: []string{once, again}, RepeatableFunctions: []string{again}}) // it never answers
	for method, attempts := range map[string]int{once: 1, again: 2} {
		h.mustSetDefaults(method, 2, time.Millisecond, 0)
		err := h.services.CallMethod(h.ctx, &api.MethodCall{Method: method})
		if want := fmt.Sprintf("attempt %d took longer than its 1ms at worker w", attempts); status.Code(err) != codes.DeadlineExceeded || status.Convert(err).Message() != want {
			t.Errorf("%s: %v, want %s", method, err, want)
		}
	}
}

func TestFunctionDefaults_OutOfRange_AreRefused(t *testing.T) {
	o := dispatch.Options{Store: memory.New(), MaxRetention: 48 * time.Hour, FileLimits: map[string]task.FunctionLimits{"filed": {Defaults: task.FunctionDefaults{Retention: 72 * time.Hour}}}}
	h := serve(t, o, api.Options{})
	for _, err := range []error{
		h.setDefaults("f", 101, 0, 0), h.setDefaults("f", -1, 0, 0), h.setDefaults("f", 0, time.Microsecond, 0), h.setDefaults("f", 0, -time.Hour, 0),
		h.setDefaults("f", 0, 0, time.Millisecond), h.setDefaults("f", 0, 0, 49*time.Hour),
	} {
		wants(t, err, refused{codes.InvalidArgument, "LIMITS", "limits", false})
	}
	if l, _ := h.d.FunctionLimits("filed"); l.Defaults.Retention != o.MaxRetention {
		t.Errorf("the file's retention became %v", l.Defaults.Retention)
	}
}
