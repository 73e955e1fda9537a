package schedules_test

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"go.uber.org/goleak"

	"reparto/client"
	"reparto/client/schedules"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func reason(_ any, err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Reason
	}
	return ""
}

const year = 366 * 24 * time.Hour

// full has every field, at its limit if there is one.
func full() schedules.Schedule {
	return schedules.Schedule{
		ID: strings.Repeat("s", 96), Cron: slices.Repeat([]string{"30 2 * * *"}, 16), Every: year, Offset: year - time.Second, Zone: "America/New_York",
		Start: time.Unix(0, 0).UTC(), End: time.Unix(5e9, 0).UTC(), Jitter: year, Overlap: schedules.QueueOne, CatchUp: schedules.CatchUpAll, CatchUpWindow: year,
		Paused: true, Note: strings.Repeat("n", 1024), PauseAfterFailures: 2, RunsLeft: new(int64(0)),
		Task: schedules.Task{
			Function: "f", Payload: []byte{0, 255}, Key: "k", Metadata: map[string]string{"a": "b"}, Priority: 1, MaxAttempts: 7,
			Backoff: client.Backoff{Initial: time.Second, Multiplier: 3, Maximum: time.Minute, Jitter: 0.5}, AttemptTimeout: time.Minute, TTL: time.Hour, Retention: 2 * time.Hour,
			OnFinish: client.Callback{Function: "notify", Metadata: map[string]string{"c": "d"}},
		},
	}
}

func TestPut_EveryField_ComesBackAndReachesTheTask(t *testing.T) {
	c, ctx, want := repartotest.Start(t).Client(), t.Context(), full()
	s := schedules.New(c)
	must(s.PutIf(ctx, want, schedules.IfNew))
	if got := must(s.Get(ctx, want.ID)); !reflect.DeepEqual(got.Schedule, want) {
		t.Errorf("got %+v", got)
	}
	if got := reason(s.PutIf(ctx, want, 1)) + reason(s.PutIf(ctx, want, 1)); got != "SCHEDULE_CHANGED" {
		t.Errorf("twice with one version: %s", got)
	}
	run, second := must(s.Trigger(ctx, want.ID, "")), must(s.Trigger(ctx, want.ID, ""))
	task, why := must(c.Get(ctx, run.TaskID)), must(c.Explain(ctx, run.TaskID))
	if m := task.Metadata; task.Priority != 1 || task.Key != "k" || m["a"] != "b" || m["reparto-schedule"]+"@"+m["reparto-scheduled-time"] != task.ID {
		t.Errorf("task %+v", task)
	}
	if why.ScheduleID != want.ID || !why.ScheduledTime.Equal(run.Time) || !strings.Contains(why.Text, "for a trigger") || second.Status != schedules.Waiting {
		t.Errorf("%+v, %+v", why, second)
	}
	if got := reason(c.Enqueue(ctx, client.DurableTask{Function: "f", ID: second.TaskID})); got != "TASK_ID" {
		t.Errorf("a client takes the ID of a run: %q", got)
	}
	must(c.CancelTask(ctx, run.TaskID))
	testkit.Eventually(t, "the second run has its task", func() bool { return reason(c.Get(ctx, second.TaskID)) == "" })
	gap := time.Date(2026, 3, 8, 7, 0, 0, 0, time.UTC)
	if times := must(s.Preview(ctx, want, gap.Add(-time.Hour), 1000)); len(times) != 1000 || !times[0].Equal(gap) || reason(s.Preview(ctx, want, gap, 1001)) != "COUNT" {
		t.Error(times)
	}
}

func TestPut_BeyondALimit_NamesTheField(t *testing.T) {
	c := schedules.New(repartotest.Start(t).Client())
	var s schedules.Schedule
	for want, change := range map[string]func(){
		"SCHEDULE_ID": func() { s.ID += "s" }, "CRON": func() { s.Cron = append(s.Cron, "@daily") }, "EVERY": func() { s.Every += time.Second },
		"OFFSET": func() { s.Offset = s.Every }, "TIME_ZONE": func() { s.Zone = "Local" }, "START_TIME": func() { s.Start = s.Start.Add(-1) },
		"END_TIME": func() { s.Start = s.End.Add(1) }, "JITTER": func() { s.Jitter++ }, "OVERLAP": func() { s.Overlap = "never" },
		"CATCH_UP": func() { s.CatchUp = "some" }, "CATCH_UP_WINDOW": func() { s.CatchUpWindow++ }, "NOTE": func() { s.Note += "n" },
		"PAUSE_AFTER_FAILURES": func() { s.PauseAfterFailures = -1 }, "RUNS_LEFT": func() { *s.RunsLeft = -1 },
		"FUNCTION": func() { s.Task.Function = "" }, "SCHEDULE_TASK": func() { s.Task.Payload = make([]byte, 64<<10) },
		"METADATA": func() { s.Task.Metadata["a"] = strings.Repeat("m", 16<<10-1) }, // no room for the schedule's own
	} {
		s = full()
		change()
		if got := reason(c.Put(t.Context(), s)); got != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestListSchedules_SmallPages_HaveEachOnceWithoutPayload(t *testing.T) {
	c, s := repartotest.Start(t).Client(), full()
	for _, s.ID = range []string{"c", "a", "b"} {
		must(schedules.New(c).Put(t.Context(), s))
	}
	got, resp := "", &pb.ListSchedulesResponse{}
	for more := true; more; more = resp.NextPageToken != "" {
		must(0, c.Invoke(t.Context(), pb.ScheduleService_ListSchedules_FullMethodName, &pb.ListSchedulesRequest{PageSize: 2, PageToken: resp.NextPageToken}, resp))
		for _, s := range resp.Schedules {
			got += s.ScheduleId + string(s.Task.Payload)
		}
		got += "."
	}
	if got != "ab.c." {
		t.Errorf("%q", got)
	}
}
