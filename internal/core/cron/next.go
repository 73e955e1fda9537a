package cron

import "time"

// The search counts in seconds since 1970. A local time is such a number plus the zone's
// offset, so local days have equal lengths.
const (
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
	// horizon limits the search. A 29 February on a given day of the week can take 40 years.
	horizon = 41 * 366 * day
)

// Next returns the first time of the expression that is after the given one, in UTC. It
// returns the zero time if there is none, because the zone skips all of them.
func (e Expression) Next(after time.Time, zone *time.Location) time.Time {
	from := after.Unix() + 1
	for limit := from + horizon; from < limit; {
		p := periodAt(from, zone)
		end, first := min(p.end, limit), from+p.offset
		if shown := p.start + p.before; e.fixed && (from == p.start || first < shown) {
			first = shown // includes a gap, and excludes repeated times
		}
		if local, found := e.firstLocal(first, end+p.offset); found {
			return time.Unix(max(local-p.offset, from), 0).UTC()
		}
		from = end
	}
	return time.Time{}
}

// period is a span of time in which a zone has one offset.
type period struct {
	start, end     int64
	offset, before int64 // before is the offset of the previous period
}

func periodAt(at int64, zone *time.Location) period {
	t := time.Unix(at, 0).In(zone)
	start, end := t.ZoneBounds()
	_, offset := t.Zone()
	_, before := start.Add(-time.Second).In(zone).Zone()
	p := period{start.Unix(), end.Unix(), int64(offset), int64(before)}
	switch {
	case end.IsZero():
		p.end = at + horizon
	case p.end <= at: // where a rule replaces a zone's table, ZoneBounds ends a leap year a day early
		p.end = at + hour
	}
	return p
}

// firstLocal returns the first matching local time that is at or after from, and before end.
func (e Expression) firstLocal(from, end int64) (local int64, found bool) {
	for local = from; local < end; {
		t := time.Unix(local, 0).UTC()
		h, m, s := t.Clock()
		switch {
		case !e.months.has(int(t.Month())):
			local = time.Date(t.Year(), t.Month()+1, 1, 0, 0, 0, 0, time.UTC).Unix()
		case !e.matchesDay(t):
			local += int64(day - h*hour - m*minute - s)
		case !e.hours.has(h):
			local += int64(hour - m*minute - s)
		case !e.minutes.has(m) || s != 0:
			local += int64(minute - s)
		default:
			return local, true
		}
	}
	return 0, false
}

func (e Expression) matchesDay(t time.Time) bool {
	ofMonth, ofWeek := e.days.has(t.Day()), e.weekdays.has(int(t.Weekday()))
	if e.rules != (dayRules{}) {
		lastOfMonth, nthOfWeek := e.rules.match(t)
		ofMonth, ofWeek = ofMonth || lastOfMonth, ofWeek || nthOfWeek
	}
	return ofMonth && ofWeek || e.eitherDay && (ofMonth || ofWeek)
}
