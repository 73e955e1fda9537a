package schedule

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestRecount_SeriesOfPuts_RefillsOnlyAChangedOrRenewedSchedule(t *testing.T) {
	// Each schedule begins with a put of 3 runs, of which 2 have run.
	for name, c := range map[string]struct {
		events string
		want   int64
	}{
		"restart":                         {"put:3 put:3", 1},
		"restart after the last run":      {"run put:3", 0},
		"other payload and jitter":        {"edit put:3", 1},
		"higher limit":                    {"put:5", 5},
		"lower limit":                     {"put:2", 2},
		"restart with the new limit":      {"put:5 run put:5", 4},
		"back to the first limit":         {"put:5 run put:3", 3},
		"other times":                     {"move put:3", 3},
		"no limit in between":             {"unlimited put:3", 3},
		"deleted in between":              {"delete put:3", 3},
		"renewal":                         {"run renew:3", 3},
		"restart after a renewal":         {"renew:3 run put:3", 2},
		"restart with the renewed limit":  {"renew:5 run put:5", 4},
		"restart with the former limit":   {"renew:2 run put:3", 1},
		"new limit after a renewal":       {"renew:5 put:7", 7},
		"count that is written back":      {"renew:1 renew:1 put:3", 1},
		"unknown limit":                   {"forget put:3", 1},
		"unknown limit, and a lower one":  {"forget put:0", 0},
		"unknown limit, and other times":  {"forget move put:3", 3},
		"unknown limit, and a renewal":    {"forget renew:3", 3},
		"unknown limit, and written back": {"forget renew:1 put:3", 1},
		"limit is known after a put":      {"forget put:3 put:5", 5},
		"limit is known after a renewal":  {"forget renew:3 put:5", 5},
	} {
		t.Run(name, func(t *testing.T) {
			s, d := &Schedule{}, Definition{ID: "s", Timing: Timing{Every: time.Hour}}
			for event := range strings.FieldsSeq("put:3 run run " + c.events) {
				switch verb, limit, _ := strings.Cut(event, ":"); verb {
				case "put", "renew":
					d.Limited, d.RunsLeft = true, must(strconv.ParseInt(limit, 10, 64))
					must(s, s.Put(midnight, s.Recount(d, verb == "renew"), time.LoadLocation))
				case "unlimited":
					d.Limited, d.RunsLeft = false, 0
					must(s, s.Put(midnight, s.Recount(d, false), time.LoadLocation))
				case "run":
					s.Enqueued(midnight, Run{Time: midnight, Cause: Tick})
				case "edit":
					d.Template, d.Jitter = []byte("other"), time.Minute
				case "move":
					d.Offset = time.Minute
				case "delete":
					s.Delete()
				case "forget": // as a balancer of 0.13.0 does
					s.Given = GivenLimits{}
				}
				s = must(Decode("s", must(s.Encode()), time.LoadLocation))
			}
			if s.RunsLeft != c.want {
				t.Errorf("%d runs are left, want %d", s.RunsLeft, c.want)
			}
		})
	}
}

func TestRecount_OtherSpellingOfTheTimes_KeepsTheCount(t *testing.T) {
	daily := Timing{Cron: []string{"0 9 * * *", "0 18 * * *"}}
	for name, c := range map[string]struct {
		first, second Timing
		want          int64
	}{
		"the default zone":     {daily, Timing{Cron: daily.Cron, Zone: "UTC"}, 1},
		"order and digits":     {daily, Timing{Cron: []string{"0 18  * * *", "00 09 * * *"}}, 1},
		"an interval's zone":   {Timing{Every: time.Hour}, Timing{Every: time.Hour, Zone: "Europe/Madrid"}, 1},
		"another zone":         {daily, Timing{Cron: daily.Cron, Zone: "Europe/Madrid"}, 3},
		"one expression less":  {daily, Timing{Cron: daily.Cron[:1]}, 3},
		"a further expression": {Timing{Every: time.Hour}, Timing{Every: time.Hour, Cron: daily.Cron}, 3},
	} {
		s, d := &Schedule{}, Definition{ID: "s", Timing: c.first, Limited: true, RunsLeft: 3}
		must(s, s.Put(midnight, s.Recount(d, false), time.LoadLocation))
		s.RunsLeft, d.Timing = 1, c.second
		if got := s.Recount(d, false).RunsLeft; got != c.want {
			t.Errorf("%s: %d runs are left, want %d", name, got, c.want)
		}
	}
}
