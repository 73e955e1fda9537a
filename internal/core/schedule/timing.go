package schedule

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"regexp"
	"time"

	"reparto/internal/core/cron"
	"reparto/internal/core/task"
)

// Timing defines the ticks of a schedule; schedule.proto describes the fields.
type Timing struct {
	Cron   []string      `json:"cron,omitzero"`
	Every  time.Duration `json:"every,omitzero"`
	Offset time.Duration `json:"offset,omitzero"`
	Zone   string        `json:"zone,omitzero"`
	Start  time.Time     `json:"start,omitzero"`
	End    time.Time     `json:"end,omitzero"`
	Jitter time.Duration `json:"jitter,omitzero"`
}

// Zones returns the time zone of a name, as time.LoadLocation does.
type Zones func(name string) (*time.Location, error)

// Ticks computes the ticks of a valid Timing. They are whole seconds in UTC.
type Ticks struct {
	timing      Timing
	zone        *time.Location
	expressions []cron.Expression
}

// zoneName excludes other files in a directory of zones, such as localtime.
var zoneName = regexp.MustCompile(`^([A-Z][\w+-]{0,30}(/[A-Z][\w+-]{0,30}){0,2})?$`)

func invalid(field, format string, args ...any) error {
	return &task.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// Ticks validates the timing. The error is a *task.InvalidError.
func (t Timing) Ticks(zones Zones) (*Ticks, error) {
	switch {
	case len(t.Cron) == 0 && t.Every == 0:
		return nil, invalid("cron", "is missing; give cron, every, or both")
	case len(t.Cron) > MaxExpressions:
		return nil, invalid("cron", "has %d expressions; at most %d are allowed", len(t.Cron), MaxExpressions)
	case t.Every < 0 || t.Every > MaxSpan || t.Every%time.Second != 0:
		return nil, invalid("every", "is %v; give whole seconds, from 1s to 366 days", t.Every)
	case t.Offset != 0 && (t.Offset < 0 || t.Offset >= t.Every || t.Offset%time.Second != 0):
		return nil, invalid("offset", "is %v; give whole seconds, less than every (%v)", t.Offset, t.Every)
	case t.Jitter < 0 || t.Jitter > MaxSpan:
		return nil, invalid("jitter", "is %v; give 0 to 366 days", t.Jitter)
	case !t.End.IsZero() && t.End.Before(t.Start):
		return nil, invalid("end_time", "is before start_time; give a later time")
	}
	ticks := &Ticks{timing: t}
	if t.Zone != "Local" && zoneName.MatchString(t.Zone) {
		ticks.zone, _ = zones(t.Zone) // the message below says more
	}
	if ticks.zone == nil {
		return nil, invalid("time_zone", "%.64q is unknown; give an IANA name such as America/New_York, or leave it out for UTC", t.Zone)
	}
	for _, text := range t.Cron {
		e, err := cron.Parse(text)
		if err != nil {
			return nil, invalid("cron", "%v", err)
		}
		ticks.expressions = append(ticks.expressions, e)
	}
	return ticks, nil
}

// Zone returns the time zone of the expressions.
func (t *Ticks) Zone() *time.Location { return t.zone }

// lastYear is the last one that RFC 3339 can express.
const lastYear = 9999

// cursor walks through ticks. It keeps the next time of each expression, because the search
// for a rare one takes long.
type cursor struct {
	*Ticks
	last  time.Time
	ahead []time.Time
}

func (t *Ticks) cursor(after time.Time) *cursor {
	if after.Before(t.timing.Start) {
		after = t.timing.Start.Add(-1)
	}
	c := &cursor{Ticks: t, last: after}
	for _, e := range t.expressions {
		c.ahead = append(c.ahead, e.Next(after, t.zone))
	}
	return c
}

// next returns the next tick; zero if there is none.
func (c *cursor) next() (tick time.Time) {
	if every := int64(c.timing.Every / time.Second); every > 0 {
		since := c.last.Unix() - int64(c.timing.Offset/time.Second)
		tick = time.Unix(c.last.Unix()+every-(since%every+every)%every, 0).UTC()
	}
	for i, at := range c.ahead {
		if !at.IsZero() && !at.After(c.last) {
			at = c.expressions[i].Next(c.last, c.zone)
			c.ahead[i] = at
		}
		if !at.IsZero() && (tick.IsZero() || at.Before(tick)) {
			tick = at
		}
	}
	if end := c.timing.End; tick.IsZero() || tick.Year() > lastYear || !end.IsZero() && tick.After(end) {
		return time.Time{}
	}
	c.last = tick
	return tick
}

// After returns the first n ticks after a time; fewer if the schedule ends.
func (t *Ticks) After(after time.Time, n int) []time.Time {
	return t.between(after, time.Date(lastYear+1, 1, 1, 0, 0, 0, 0, time.UTC), n)
}

// between returns the first n ticks that are after one time, and not after another.
func (t *Ticks) between(after, until time.Time, n int) (ticks []time.Time) {
	for c := t.cursor(after); len(ticks) < n; {
		tick := c.next()
		if tick.IsZero() || tick.After(until) {
			break
		}
		ticks = append(ticks, tick)
	}
	return ticks
}

// newest is like between, but returns the last n ticks. It looks back in growing steps, so
// that it need not visit all ticks of a long outage.
func (t *Ticks) newest(after, until time.Time, n int) (ticks []time.Time) {
	if end := t.timing.End; !end.IsZero() && end.Before(until) {
		until = end
	}
	for step := time.Minute; len(ticks) < n && until.After(after); step = min(2*step, MaxSpan) {
		from := later(after, until.Add(-step))
		ticks, until = append(t.between(from, until, int(step/time.Second)+1), ticks...), from
	}
	return ticks[max(len(ticks)-n, 0):]
}

// due returns a tick of a schedule plus its jitter. That is before the next tick, so runs
// keep their order.
func (t *Ticks) due(id string, tick time.Time) time.Time {
	most := t.timing.Jitter
	if most == 0 {
		return tick
	}
	if next := t.cursor(tick).next(); !next.IsZero() {
		most = min(most, next.Sub(tick))
	}
	hash := sha256.Sum256(fmt.Append(nil, id, "@", tick.Unix()))
	return tick.Add(time.Duration(binary.BigEndian.Uint64(hash[:]) % uint64(most)))
}

// sameTicks reports whether two timings differ at most in their jitter and their spelling.
func (t Timing) sameTicks(o Timing) bool {
	sameInterval := t.Every == o.Every && t.Offset == o.Offset
	sameSpan := t.Start.Equal(o.Start) && t.End.Equal(o.End)
	sameZone := len(t.Cron) == 0 || cmp.Or(t.Zone, "UTC") == cmp.Or(o.Zone, "UTC") // an interval has no zone
	return sameInterval && sameSpan && sameZone && maps.Equal(expressionsOf(t.Cron), expressionsOf(o.Cron))
}

// expressionsOf returns the set of these expressions. An invalid one becomes the zero Expression.
func expressionsOf(texts []string) map[cron.Expression]bool {
	all := map[cron.Expression]bool{}
	for _, text := range texts {
		e, _ := cron.Parse(text)
		all[e] = true
	}
	return all
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
