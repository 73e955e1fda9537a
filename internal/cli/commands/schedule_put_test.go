package commands

import (
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestSchedulePut_ResumeAndFromStart_HaveTheirEffect(t *testing.T) {
	b := startBalancer(t, nil)
	const weekly = "put w --function f --every 7d --start 2100-01-04T09:30:00Z"
	for _, c := range []struct {
		args       string
		code       int
		has, lacks string
	}{
		{"put s --function f --every 1h --note first", cli.OK, `"note":"first"`, `"paused"`},
		{"pause s --note incident", cli.OK, `"paused":true`, "first"},
		{"put s --function g --every 2h --note second", cli.OK, `"function":"g"`, "next_times"},
		{"get s", cli.OK, `"paused":true,"note":"incident"`, "second"},
		{"put s --function g --every 2h --paused --note third", cli.OK, `"note":"third"`, "next_times"},
		{"put s --function g --every 2h", cli.OK, `"paused":true`, "next_times"},
		{"put s --function g --every 2h --resume", cli.OK, "next_times", `"paused"`},
		{"put s --function g --every 2h --resume --paused", cli.OK, `"paused":true`, "next_times"},
		{weekly, cli.OK, `"next_times":["2100-01-07T00:00:00Z"`, "offset"},
		{weekly + " --from-start", cli.OK, `"next_times":["2100-01-04T09:30:00Z","2100-01-11T09:30:00Z"`, "from_start"},
		{"put w --function f --every 1m --start 2100-01-04T09:30:59.5Z --from-start", cli.OK, `"next_times":["2100-01-04T09:31:00Z"`, "offset"},
		{weekly + " --from-start --offset 1h", cli.Usage, "replaces --offset", "next_times"},
		{"put w --function f --every 1h --from-start", cli.Usage, "needs --every and --start", "next_times"},
	} {
		var out strings.Builder
		code := Run(t.Context(), strings.Fields("schedule "+c.args+" --output json --connect-timeout 1m -b "+b.address), nil, &out, &out)
		if got := out.String(); code != c.code || !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) {
			t.Errorf("%s: exit code %d, %s", c.args, code, got)
		}
	}
}
