package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	_ "time/tzdata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
)

func TestSchedule_PagesAndForms_FollowTheRights(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"owner": `schedule: ["n*"], submit: ["*"]`, "observer": "observe: true"})
	api := pb.NewScheduleServiceClient(s.console.o.Connect(httptest.NewRequest("GET", "/", nil), s.tokens["owner"]))
	put := &pb.Schedule{ScheduleId: "nightly", Cron: []string{"30 2 * * *"}, TimeZone: "Asia/Tokyo", Note: "<b>", Task: &pb.EnqueueTask{Function: "a/b"}}
	if _, err := api.PutSchedule(t.Context(), &pb.PutScheduleRequest{Schedule: put}); err != nil {
		t.Fatal(err)
	}
	s.post("signin", "token", s.tokens["owner"])
	for _, c := range [][]string{
		{"trigger", "You have added a run", "/console/tasks/nightly@", "02:30:00 JST", "17:30:00", "&lt;b&gt;", "Run now"},
		{"trigger", "has skipped your run", "an earlier run had not ended"},
		{"backfill", "Ticks in the period: 2.", "Runs that wait: 2"},
		{"pause", "You have paused", "skipped (2)", "schedule/resume"},
		{"resume", "You have resumed", "schedule/pause"},
	} {
		_, _, text := s.post("schedule/"+c[0], "id", "nightly", "from", "2020-01-01T00:00", "to", "2020-01-03T00:00")
		for _, want := range c[1:] {
			if !strings.Contains(text, want) {
				t.Fatalf("%s: no %q in %s", c[0], want, text)
			}
		}
	}
	s.post("signin", "token", s.tokens["observer"])
	for _, path := range []string{"schedules", "schedule?id=nightly"} {
		if _, _, text := s.get(path); !strings.Contains(text, "02:30:00 JST") || strings.Contains(text, "Run now") || strings.Contains(text, "schedule/pause") {
			t.Errorf("%s of an observer: %s", path, text)
		}
	}
	if code, _, _ := s.post("schedule/pause", "id", "nightly"); code != http.StatusForbidden {
		t.Errorf("an observer pauses: %d", code)
	}
}
