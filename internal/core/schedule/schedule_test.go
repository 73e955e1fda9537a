package schedule

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"reparto/internal/core/task"
)

var midnight = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

const grace = 10 * time.Second

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// hourly returns a schedule that was put at midnight, with defaults for what d lacks.
func hourly(d Definition) *Schedule {
	d.ID, d.Every, d.Window = "s", cmp.Or(d.Every, time.Hour), cmp.Or(d.Window, DefaultWindow)
	d.Overlap, d.CatchUp = cmp.Or(d.Overlap, Skip), cmp.Or(d.CatchUp, CatchUpLast)
	s := &Schedule{}
	return must(s, s.Put(midnight, d, time.LoadLocation))
}

// play applies events to a schedule, and returns the decisions, with times in hours since
// midnight. An event is a time since midnight, the end of the oldest task, or a call.
func play(s *Schedule, events string) string {
	var log []string
	now := midnight
	ends := map[string]task.State{"ok": task.Succeeded, "fail": task.Failed, "expire": task.Expired, "cancel": task.Cancelled}
	for event := range strings.FieldsSeq(events) {
		switch d := s.Definition; event {
		case "ok", "fail", "expire", "cancel":
			s.Finished(now, s.Active[0], ends[event])
		case "pause":
			s.Pause(now, "")
		case "resume":
			s.Resume(now, "")
		case "trigger":
			s.Trigger(now, 0, "request")
		case "backfill":
			must(s.Backfill(now, Period{midnight.Add(-2 * time.Hour), midnight}, 0))
		case "faster":
			d.Every /= 2
			fallthrough
		case "put":
			must(s, s.Put(now, d, time.LoadLocation))
		default:
			text, asleep := strings.CutSuffix(event, "!") // the next event comes before any step
			if now = midnight.Add(must(time.ParseDuration(text))); asleep {
				continue
			}
		}
		s.Advance(now, grace)
		for r, ok := s.Take(); ok; r, ok = s.Take() {
			s.Enqueued(now, r)
		}
		for _, r := range s.Decided {
			line := fmt.Sprint(r.Time.Sub(midnight).Hours())
			if r.Skipped > 0 {
				line += fmt.Sprintf(":%v*%d", r.Status, r.Skipped)
			}
			log = append(log, line)
		}
		*s = *must(Decode(s.ID, must(s.Encode()), time.LoadLocation))
	}
	return strings.Join(log, " ")
}

func TestSchedule_Events_FollowThePolicies(t *testing.T) {
	hour := func(n time.Duration) time.Time { return midnight.Add(n * time.Hour) }
	for _, c := range []struct {
		name         string
		d            Definition
		events, want string
	}{
		{"skip", Definition{}, "59m59s 1h 2h ok 3h", "1 2:overlap*1 3"},
		{"queue one", Definition{Overlap: QueueOne}, "1h 2h 3h ok ok", "1 3:overlap*1 2"},
		{"queue one, end at a tick", Definition{Overlap: QueueOne}, "1h 2h 3h! ok ok", "1 2 3"},
		{"allow", Definition{Overlap: Allow}, "1h 2h", "1 2"},
		{"last", Definition{}, "5h30m", "1:late*4 5"},
		{"last, edge of the window", Definition{Window: time.Minute}, "2h1m ok 4h1m1s", "1:late*1 2 3:late*2"},
		{"none, edge of the grace", Definition{CatchUp: CatchUpNone}, "1h10s ok 2h11s 5h", "1 2:late*1 3:late*2 5"},
		{"all, one after another", Definition{CatchUp: CatchUpAll}, "3h30m ok", "1 2"},
		{"all, at once", Definition{CatchUp: CatchUpAll, Overlap: Allow, Window: 2 * time.Hour}, "5h", "1:late*2 3 4 5"},
		{"all, at most 100", Definition{CatchUp: CatchUpAll, Window: MaxSpan}, "101h", "1:late*1 2"},
		{"a century of seconds", Definition{Timing: Timing{Every: time.Second, Start: hour(1)}}, "876000h", "1:late*100000 876000"},
		{"clock set back", Definition{Overlap: Allow}, "1h 2h 30m pause resume faster 1h 2h 2h30m", "1 2 2.5"},
		{"start and end", Definition{Timing: Timing{Start: hour(2), End: hour(3)}, Overlap: Allow}, "1h 2h 9h 10h", "2 3"},
		{"times add up", Definition{Timing: Timing{Cron: []string{"0,30 1 * * *"}, Offset: 30 * time.Minute}, Overlap: Allow}, "30m 1h 1h30m 2h", "0.5 1 1.5"},
		{"pause", Definition{CatchUp: CatchUpAll}, "pause 1h 2h30m resume 3h", "3"},
		{"failures", Definition{PauseAfterFailures: 2}, "1h fail 2h ok 3h fail 4h cancel 5h expire 6h resume 7h fail 8h", "1 2 3 4 5 7 8"},
		{"runs left", Definition{Limited: true, RunsLeft: 2}, "trigger 1h ok 2h ok 3h ok 4h", "0 1:overlap*1 2 3"},
		{"runs left in a catch-up", Definition{Limited: true, RunsLeft: 1, CatchUp: CatchUpAll}, "2h ok", "1 2:stopped*1"},
		{"repeated trigger", Definition{Paused: true}, "30m trigger ok trigger", "0.5"},
		{"backfill", Definition{}, "backfill ok pause", "-2 -1 0:stopped*1"},
		{"the same times keep a due tick", Definition{}, "1h30m! put", "1"},
		{"all, an outage within the grace", Definition{Timing: Timing{Every: 9 * time.Second}, CatchUp: CatchUpAll}, "18s ok", "0.0025 0.005"},
		{"all, ticks in time still overlap", Definition{CatchUp: CatchUpAll}, "1h 2h ok", "1 2:overlap*1"},
		{"a pause records due ticks", Definition{}, "2h30m! pause 4h pause resume 5h", "1:stopped*2 5"},
		{"a pause records a tick in its jitter", Definition{Timing: Timing{Jitter: time.Hour}}, "1h pause resume 2h", "1:stopped*1"},
		{"new times record due ticks", Definition{}, "2h15m! faster 2h30m", "1:stopped*2 2.5"},
		{"all and cancel, a late tick does not wait", Definition{CatchUp: CatchUpAll, Overlap: CancelRunning}, "1h 2h11s 3h", "1 2 3"},
		{"all and cancel, a new tick ends the catch-up", Definition{CatchUp: CatchUpAll, Overlap: CancelRunning}, "2h30m 3h cancel ok", "1 2:overlap*1 3"},
		{"cancel keeps a backfill", Definition{Overlap: CancelRunning}, "backfill 1h cancel ok", "-2 1 -1"},
		{"a long outage discards waiting ticks", Definition{Overlap: QueueOne, Window: time.Hour}, "1h 2h 9h ok", "1 2:late*1 3:late*6 9"},
		{"queue one outlasts the window", Definition{Overlap: QueueOne, Window: time.Minute}, "1h 2h 3h 4h11s ok", "1 3:overlap*1 4:overlap*1 2"},
		{"a pause after failures records due ticks", Definition{PauseAfterFailures: 1}, "1h 3h30m! fail resume 4h", "1 2:stopped*2 4"},
		{"new times begin now", Definition{}, "45m faster 1h", "1"},
	} {
		if got := play(hourly(c.d), c.events); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAdvance_RandomClockAndJitter_DecidesEachTickOnceAndNeverEarly(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		s := hourly(Definition{Timing: Timing{Every: 4 * time.Second, Jitter: time.Duration(r.IntN(9)) * time.Second}, Overlap: Overlap(1 + r.IntN(4)), CatchUp: CatchUp(1 + r.IntN(3))})
		now, seen, decided := midnight, map[time.Time]bool{}, int64(0)
		for range 50 {
			now = now.Add(time.Duration(r.IntN(40_000)-10_000) * time.Millisecond)
			before := s.LastTick
			if s.Advance(now, grace); !s.NextDue().After(now) || s.LastTick != before && s.Due(s.LastTick).After(now) {
				t.Fatalf("at %v: last tick %v, next due %v", now, s.LastTick, s.NextDue())
			}
			if run, ok := s.Take(); ok {
				s.Enqueued(now, run)
			} else if len(s.Active) > 0 {
				s.Finished(now, s.Active[0], task.Succeeded)
			}
		}
		for _, run := range slices.Concat(s.Decided, s.Waiting) {
			if delay := s.Due(run.Time).Sub(run.Time); seen[run.Time] || delay > min(s.Jitter, s.Every) || (delay > 0) != (s.Jitter > 0) {
				t.Fatalf("%+v with delay %v; seen before: %v", run, delay, seen[run.Time])
			}
			seen[run.Time], decided = true, decided+max(run.Skipped, 1)
		}
		if want := int64(s.LastTick.Sub(midnight) / s.Every); decided != want {
			t.Fatalf("%d ticks are decided, want %d", decided, want)
		}
	}
}

func TestBackfill_AtTheLimit_KeepsTheScheduleBounded(t *testing.T) {
	s := hourly(Definition{})
	from := midnight.Add(-MaxWaiting * time.Hour)
	if _, err := s.Backfill(midnight, Period{From: from}, Allow); err == nil || len(s.Waiting) > 0 {
		t.Fatalf("one tick too many: %v", err)
	}
	for range 2 {
		if n, err := s.Backfill(midnight, Period{From: from.Add(1)}, Allow); err != nil || n != MaxWaiting || len(s.Waiting) != n {
			t.Fatal(n, err, len(s.Waiting))
		}
	}
	if r := s.Trigger(midnight, Allow, ""); r.Status != SkippedOverlap {
		t.Errorf("one run too many: %+v", r)
	}
	if play(s, "1s"); len(s.Active) != MaxActive || s.Active[MaxActive-1] != "s@2026-06-01T00:00:00Z" || len(s.History) != MaxHistory {
		t.Errorf("active: %v; %d runs", s.Active, len(s.History))
	}
}

func TestDecode_FormatOne_KeepsAllFields(t *testing.T) {
	const body = `{"format":1,"cron":["30 2 * * *"],"zone":"Europe/Berlin","template":"CgFm","function":"f","overlap":1,"catch_up":1,"window":86400000000000,` +
		`"version":3,"last_tick":"2026-06-01T00:30:00Z","active":["s@2026-06-01T00:30:00Z"],"history":[{"time":"2026-06-01T00:30:00Z","cause":1,"status":1}]}`
	s := must(Decode("s", []byte(body), time.LoadLocation))
	if got := must(s.Encode()); string(got) != strings.Replace(body, `"format":1`, `"format":2`, 1) || s.NextDue().Sub(midnight) != 24*time.Hour+30*time.Minute {
		t.Errorf("%s, due at %v", got, s.NextDue())
	}
}

func TestEncode_ManualTask_HasFormatTwo(t *testing.T) {
	const body = `{"format":2,"cron":["30 2 * * *"],"zone":"UTC","template":"CgFm0AIB","function":"f","overlap":1,"catch_up":1,"window":86400000000000,` +
		`"manual_task":true,"version":1,"last_tick":"2026-06-01T00:30:00Z"}`
	if got := must(must(Decode("s", []byte(body), time.LoadLocation)).Encode()); string(got) != body {
		t.Errorf("it is written as %s", got)
	}
}

func TestAgenda_AddAndRemove_KeepsTheEarliestTimes(t *testing.T) {
	var a Agenda
	for i, minutes := range []time.Duration{5, 4, 3, 2, 1, 9} {
		a.Add(string(rune('a'+i%4)), midnight.Add(minutes*time.Minute))
	}
	a.Remove("c")
	got := ""
	for id, at, ok := a.First(); ok; id, at, ok = a.First() {
		got += fmt.Sprint(id, at.Minute())
		a.Remove(id)
	}
	if got != "a1d2b4" {
		t.Error(got)
	}
}

func TestPutKeepingPause_PausedByFailures_StaysSoUntilResumed(t *testing.T) {
	s := hourly(Definition{PauseAfterFailures: 1})
	d := s.Definition
	s.Pause(midnight, "")
	s.Failures, s.PausedByFailures = 1, true
	must(0, s.PutKeepingPause(midnight.Add(90*time.Minute), d, time.LoadLocation))
	if !s.Paused || !s.PausedByFailures || s.Failures != 1 {
		t.Errorf("after the put: %+v", s)
	}
	if s.Resume(midnight.Add(150*time.Minute), ""); !s.NextDue().Equal(midnight.Add(3 * time.Hour)) {
		t.Errorf("the next tick is at %v", s.NextDue())
	}
}
