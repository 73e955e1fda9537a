package cron

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	robfig "github.com/robfig/cron/v3"
)

var zones = []string{
	"America/New_York", "Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Pacific/Apia",
	"Africa/Casablanca", "Asia/Tehran", "America/Havana", "Asia/Beirut", "Antarctica/Troll",
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestNext_KnownCases_FollowISCCron(t *testing.T) {
	const layout = "2006-01-02T15:04Z07:00"
	for _, c := range []struct{ name, text, zone, times string }{ // each time follows the one before
		{"gap", "30 2 * * *", "America/New_York", "2026-03-07T02:30-05:00 2026-03-08T03:00-04:00 2026-03-09T02:30-04:00"},
		{"repeated hour", "30 1 * * *", "America/New_York", "2026-10-31T01:30-04:00 2026-11-01T01:30-04:00 2026-11-02T01:30-05:00"},
		{"within the repeated hour", "30 1 * * *", "America/New_York", "2026-11-01T01:10-05:00 2026-11-02T01:30-05:00"},
		{"hourly", "0 * * * *", "America/New_York", "2026-11-01T00:00-04:00 2026-11-01T01:00-04:00 2026-11-01T01:00-05:00 2026-11-01T02:00-05:00"},
		{"no midnight", "0 0 * * *", "America/Santiago", "2026-09-05T00:00-04:00 2026-09-06T01:00-03:00 2026-09-07T00:00-03:00"},
		{"half an hour", "15 2 * * *", "Australia/Lord_Howe", "2026-10-03T02:15+10:30 2026-10-04T02:30+11:00 2026-10-05T02:15+11:00"},
		{"13th or Friday", "0 0 13 * 5", "UTC", "2026-01-02T00:00Z 2026-01-09T00:00Z 2026-01-13T00:00Z 2026-01-16T00:00Z"},
		{"odd day and Friday", "0 0 */2 * fri", "UTC", "2026-01-01T00:00Z 2026-01-09T00:00Z 2026-01-23T00:00Z"},
		{"weekend", "0 0 * * SAT-SUN", "UTC", "2026-01-01T00:00Z 2026-01-03T00:00Z 2026-01-04T00:00Z 2026-01-10T00:00Z"},
		{"end of a leap year", "@daily", "Europe/Berlin", "2040-12-30T00:00+01:00 2040-12-31T00:00+01:00 2041-01-01T00:00+01:00 2041-01-02T00:00+01:00"},
		{"40 years", "0 0 29 2 */7", "UTC", "2088-02-29T00:00Z 2128-02-29T00:00Z"},
	} {
		e, zone, times := must(Parse(c.text)), must(time.LoadLocation(c.zone)), strings.Fields(c.times)
		for i, want := range times[1:] {
			if got := e.Next(must(time.Parse(layout, times[i])), zone).In(zone).Format(layout); got != want {
				t.Errorf("%s: after %s comes %s, want %s", c.name, times[i], got, want)
			}
		}
	}
	if got := must(Parse("* 2 8-14 3 */7")).Next(time.Unix(1.8e9, 0), must(time.LoadLocation(zones[0]))); !got.IsZero() {
		t.Errorf("an expression for the gap alone matches at %v", got)
	}
}

func TestParse_Invalid_NamesFieldAndPosition(t *testing.T) {
	for text, want := range map[string]string{
		"TZ=0": "time zone", "": "5 fields", "* * * * * *": "5 fields", "@reboot": "5 fields",
		"60 * * * *": "minute at position 1", "1  1,24 * * *": "hour at position 6", "* * 0 * *": "day of month at position 5",
		"* * * 1-sun *": "jan to dec", "* * * * 1,": "day of week at position 11", "*/0 * * * *": "step", "*/90 * * * *": "1 to 60",
		"* 22-2 * * *": "22-23,0-2", "0 0 30 2 *": "never", "+1 * * * *": "minute", strings.Repeat(" ", MaxLen) + "*": "at most 512",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func randomField(r *rand.Rand, least, most int) string {
	a := least + r.IntN(most-least+1)
	b, step := a+r.IntN(most-a+1), 2+r.IntN(5)
	return []string{"*", fmt.Sprint("*/", step), fmt.Sprint(a), fmt.Sprint(a, ",", b), fmt.Sprint(a, "-", b), fmt.Sprint(a, "-", b, "/", step)}[r.IntN(6)]
}

// reading is what a local clock shows.
type reading struct{ minute, hour, date, month, weekday int }

// observed is a minute as a daemon sees it that looks at the local clock once a minute.
type observed struct {
	at     time.Time
	shown  reading
	passed []reading // the local minutes that the clock has reached for the first time
}

func observe(from time.Time, zone *time.Location, minutes int) (all []observed) {
	read := func(t time.Time) reading {
		return reading{t.Minute(), t.Hour(), t.Day(), int(t.Month()), int(t.Weekday())}
	}
	local := func(t time.Time) time.Time {
		_, offset := t.In(zone).Zone()
		return t.UTC().Add(time.Duration(offset) * time.Second)
	}
	highest := local(from)
	for at := from.Add(time.Minute); len(all) < minutes; at = at.Add(time.Minute) {
		o := observed{at: at, shown: read(at.In(zone))}
		for now := local(at); highest.Before(now); {
			highest = highest.Add(time.Minute)
			o.passed = append(o.passed, read(highest))
		}
		all = append(all, o)
	}
	return all
}

func (o *observed) fires(e *Expression) bool {
	readings := o.passed
	if !e.fixed {
		readings = []reading{o.shown}
	}
	for _, r := range readings {
		day := e.days.has(r.date) && e.weekdays.has(r.weekday)
		if e.eitherDay {
			day = e.days.has(r.date) || e.weekdays.has(r.weekday)
		}
		if day && e.minutes.has(r.minute) && e.hours.has(r.hour) && e.months.has(r.month) {
			return true
		}
	}
	return false
}

// changeDays returns the starts of the days on which a zone's offset changes, in some years.
func changeDays(zone *time.Location) (days []time.Time) {
	for _, year := range []int{2011, 2021, 2026, 2040} {
		for d := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC); d.Year() == year; d = d.AddDate(0, 0, 1) {
			if d.In(zone).Format("-0700") != d.AddDate(0, 0, 1).In(zone).Format("-0700") {
				days = append(days, d)
			}
		}
	}
	return days
}

func TestNext_AroundChangesInTenZones_AgreesWithBruteForce(t *testing.T) {
	r, compared := rand.New(rand.NewPCG(1, 2)), 0
	for _, name := range zones {
		zone := must(time.LoadLocation(name))
		for _, d := range changeDays(zone) {
			minutes := observe(d.Add(-6*time.Hour), zone, 54*60)
			for range 12 {
				days := []string{"* * *", randomField(r, 1, 31) + " * " + randomField(r, 0, 7)}[r.IntN(2)]
				text := randomField(r, 0, 59) + " " + randomField(r, 0, []int{4, 23}[r.IntN(2)]) + " " + days
				e, end := must(Parse(text)), minutes[len(minutes)-1].at
				var want time.Time
				for i := len(minutes) - 1; i >= 0; i-- {
					o := &minutes[i]
					if o.fires(&e) {
						want = o.at
					}
					if len(o.passed) == 1 && r.IntN(30) > 0 { // all minutes of a change, and some others
						continue
					}
					after := o.at.Add(-[]time.Duration{1, time.Second, time.Minute}[r.IntN(3)])
					if got := e.Next(after, zone); !got.Equal(want) && (!want.IsZero() || !got.After(end)) {
						t.Fatalf("%q in %s after %v: %v, want %v", text, name, after, got, want)
					}
					compared++
				}
			}
		}
	}
	if t.Log(compared, "comparisons"); compared < 100_000 {
		t.Error("too few comparisons")
	}
}

// The parser is checked against another one. That one treats */2 in a day field unlike ISC cron.
func TestNext_InUTC_AgreesWithRobfig(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 3000 {
		days := randomField(r, 1, 28) + " " + randomField(r, 1, 12) + " " + randomField(r, 0, 6)
		text := randomField(r, 0, 59) + " " + randomField(r, 0, 23) + " " + strings.ReplaceAll(days, "*/", "1-6/")
		after := time.Unix(r.Int64N(4e9), 0).UTC()
		if got, want := must(Parse(text)).Next(after, time.UTC), must(robfig.ParseStandard(text)).Next(after); !got.Equal(want) {
			t.Fatalf("%q after %v: %v, want %v", text, after, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for i, text := range []string{"30 2 * * *", "*/5 1-3,7 1/2 jan-mar fri-sun", "@daily", "TZ=0", "0\u00a00 29 2 *"} {
		f.Add(text, uint32(1772953100), uint8(i))
	}
	f.Fuzz(func(t *testing.T, text string, seconds uint32, z uint8) {
		e, err := Parse(text)
		if err != nil {
			return
		}
		after, zone := time.Unix(int64(seconds), 0), must(time.LoadLocation(zones[int(z)%len(zones)]))
		next := e.Next(after, zone)
		if next.IsZero() {
			return
		}
		if !next.After(after) || !e.Next(next.Add(-1), zone).Equal(next) || !e.Next(after.Add(next.Sub(after)/2), zone).Equal(next) {
			t.Errorf("%q in %v after %v: %v depends on where the search starts", text, zone, after, next)
		}
	})
}
