package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestSchedule_PutAgainUnchanged_ItsFormStillActs(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	mine := s.form("schedule?id=nightly", "schedule/trigger")
	s.form("schedule?id=nightly", "schedule/trigger").send()
	s.putSchedule("nightly")
	_, _, page := mine.by("schedule/pause").send()
	shows(t, page, "You have paused the schedule nightly.")
}

func TestSchedule_CallerMayReadNoTask_LinksNone(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"ops": "administer: true, submit: ['*']", "clock": "schedule: ['*']"})
	conn := s.console.o.Connect(httptest.NewRequest(http.MethodGet, "/", nil), s.tokens["ops"])
	nightly := &pb.Schedule{ScheduleId: "nightly", Cron: []string{"0 0 * * *"}, Task: &pb.EnqueueTask{Function: "f"}}
	if _, err := pb.NewScheduleServiceClient(conn).PutSchedule(t.Context(), &pb.PutScheduleRequest{Schedule: nightly}); err != nil {
		t.Fatal(err)
	}
	s.post("signin", "token", s.tokens["ops"])
	s.post("schedule/trigger", "id", "nightly")
	s.post("signin", "token", s.tokens["clock"])
	_, _, page := s.get("schedule?id=nightly")
	if shows(t, page, "nightly@"); strings.Contains(page, `href="/console/tasks`) {
		t.Errorf("the page links tasks: %s", page)
	}
}

func (s *site) putSchedule(id string) {
	s.t.Helper()
	schedule := &pb.Schedule{
		ScheduleId: id, Cron: []string{"0 0 * * *"}, Task: &pb.EnqueueTask{Function: "f"}, Overlap: pb.Overlap_OVERLAP_ALLOW,
	}
	if _, err := s.other().schedules.PutSchedule(s.t.Context(), &pb.PutScheduleRequest{Schedule: schedule}); err != nil {
		s.t.Fatal(err)
	}
}

func TestSchedule_AnotherOperatorHasPausedIt_NoFormActs(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	buttons, backfill := s.form("schedule?id=nightly", "schedule/trigger"), s.form("schedule?id=nightly", "schedule/backfill")
	_, _, page := s.form("schedule?id=nightly", "schedule/trigger").by("schedule/pause").send()
	shows(t, page, "You have paused the schedule nightly.")
	for _, f := range []shownForm{buttons, buttons.by("schedule/pause"), backfill} {
		_, _, page = f.send("from", "2020-01-01T00:00", "to", "2020-01-02T00:00")
		shows(t, page, nothingDone+" The schedule nightly had changed", "Runs that wait: 0", "!nightly@")
	}
}

func TestTrigger_AnotherScheduleHasTheID_DoesNothing(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	form, theirs := s.form("schedule?id=nightly", "schedule/trigger"), s.other().schedules
	if _, err := theirs.DeleteSchedule(t.Context(), &pb.DeleteScheduleRequest{ScheduleId: "nightly"}); err != nil {
		t.Fatal(err)
	}
	_, _, page := form.send()
	shows(t, page, nothingDone+" The schedule nightly was already gone.")
	another := &pb.Schedule{ScheduleId: "nightly", Cron: []string{"0 0 * * *"}, Task: &pb.EnqueueTask{Function: "purge"}}
	if _, err := theirs.PutSchedule(t.Context(), &pb.PutScheduleRequest{Schedule: another}); err != nil {
		t.Fatal(err)
	}
	_, _, page = form.send()
	shows(t, page, nothingDone, "purge", "!nightly@")
}

func TestTrigger_CopyReachesAnotherBalancer_AddsOneRun(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	form := s.form("schedule?id=nightly", "schedule/trigger")
	form.send()
	s.console.receipts.forget()
	_, _, page := form.send()
	shows(t, page, "You have added a run to the schedule nightly.")
	resp, err := s.other().schedules.GetSchedule(t.Context(), &pb.GetScheduleRequest{ScheduleId: "nightly"})
	if runs := len(resp.GetSchedule().GetLastRuns()) + int(resp.GetSchedule().GetWaitingRuns()); err != nil || runs != 1 {
		t.Errorf("%d runs, %v", runs, err)
	}
}

func TestBackfill_Repeated_SaysWhyTicksDoNotRun(t *testing.T) {
	store := memory.New()
	for _, stamp := range []string{"01T00:00:00Z", "02T00:00:00Z", "03T00:00:00Z", "03T12:00:00.000Z", "09T00:00:00Z"} {
		storetest.Write(t, store, storetest.New(full("nightly@2020-01-"+stamp, task.Failed)))
	}
	s := open(t, store, nil)
	s.putSchedule("nightly")
	backfill := func(from, to string) string {
		_, _, page := s.form("schedule?id=nightly", "schedule/backfill").send("from", from, "to", to)
		return page
	}
	shows(t, backfill("2020-02-01T00:00", "2020-02-03T00:00"), "Ticks in the period: 3.", "!do not run again, because")
	shows(t, backfill("2020-01-02T00:00", "2020-01-05T00:00"), "Ticks in the period: 4.", "their tasks still exist: 2.")
}
