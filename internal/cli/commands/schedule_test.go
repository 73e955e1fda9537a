package commands

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
)

func TestScheduleNext_WithoutABalancer_MarksChangesOfTheClocks(t *testing.T) {
	for _, c := range [][4]string{
		{"30 2 * * *", "America/New_York", "2026-03-07", "03:00:00 EDT  2026-03-08T07:00:00Z  DST: 02:00 becomes 03:00"},
		{"30 1 * * *", "America/New_York", "2026-10-31", "01:30:00 EDT  2026-11-01T05:30:00Z  DST: 02:00 becomes 01:00"},
		{"@daily", "America/Santiago", "2026-09-05", "2026-09-06T04:00:00Z  DST: 00:00 becomes 01:00"},
	} {
		var out strings.Builder
		code := Run(t.Context(), []string{"schedule", "next", c[0], "--zone", c[1], "--from", c[2], "-n", "3"}, nil, &out, &out)
		if got := out.String(); code != cli.OK || !strings.Contains(got, c[3]) || strings.Count(got, "DST") != 1 || strings.Count(got, "\n") != 4 {
			t.Errorf("%v: exit code %d, %s", c, code, got)
		}
	}
}

func TestSchedule_JSONOutput_FollowsTheContract(t *testing.T) {
	b := startBalancer(t, nil)
	for _, c := range []struct {
		args, want string
		is         proto.Message
	}{
		{"put s --cron @daily --function f --payload p --runs 0 --backoff 1s --metadata a=b", `"runs_left":0`, &pb.Schedule{}},
		{"trigger s", `"status":"ENQUEUED"`, &pb.ScheduleRun{}},
		{"backfill s --from 2020-01-01 --to 2020-01-02", `"runs":2`, &pb.BackfillScheduleResponse{}},
		{"pause s --note why", `"note":"why"`, &pb.Schedule{}},
		{"resume s", `"version":3`, &pb.Schedule{}},
		{"get s", `"payload":"cA==","metadata":{"a":"b"},"backoff":{"initial":"1s"}`, &pb.Schedule{}},
		{"list", "SKIPPED_STOPPED", &pb.Schedule{}},
		{"next --every 1h --offset 5m", ":05:00Z", &pb.PreviewScheduleResponse{}},
		{"delete s", "{}", &pb.DeleteScheduleResponse{}},
	} {
		var out, errs strings.Builder
		var got map[string]any
		code := Run(t.Context(), strings.Fields("schedule "+c.args+" --output json --connect-timeout 1m -b "+b.address), nil, &out, &errs)
		if code != cli.OK || json.Unmarshal([]byte(out.String()), &got) != nil || !strings.Contains(out.String(), c.want) {
			t.Fatalf("%s: exit code %d, %s%s", c.args, code, &out, &errs)
		}
		wantFields(t, c.args, c.is.ProtoReflect().Descriptor(), got)
	}
}

func TestSchedule_TextOutput_ShowsTheTaskAndExplainsMistakes(t *testing.T) {
	b := startBalancer(t, nil)
	for _, c := range [][2]string{
		{"put s --cron @daily --paused --function f --metadata a=b --ttl 6h --max-attempts 7 --on-finish g", "paused"},
		{"get s", `(?s)metadata +a=b.*max attempts +7.*ttl +6h.*on finish +g`},
		{"backfill s --from 2020-01-01 --to 2020-01-02", "2 ticks to backfill, up to 2020-01-02T00:00:00Z"},
		{"next 30 2 * * *", "in quotes"},
	} {
		var out strings.Builder
		Run(t.Context(), strings.Fields("schedule "+c[0]+" --connect-timeout 1m -b "+b.address), nil, &out, &out)
		if !regexp.MustCompile(c[1]).MatchString(out.String()) {
			t.Errorf("%s: %s, want %s", c[0], &out, c[1])
		}
	}
}
