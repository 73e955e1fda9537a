package console

import "time"

// timeField has the attributes of an input for a time of a filter.
type timeField struct{ Type, Value string }

// TimeField returns the input for a time in any form that parseTime reads. A browser empties a datetime-local input
// whose value has a zone, lacks the time of day, or is more exact than a millisecond. The next search would then lose
// the condition.
func (*pageData) TimeField(text string) timeField {
	parsed, err := parseTime(text)
	switch {
	case err != nil:
		return timeField{"text", text}
	case parsed == nil:
		return timeField{"datetime-local", ""}
	}
	t := parsed.AsTime()
	if !t.Equal(t.Truncate(time.Millisecond)) {
		return timeField{"text", t.Format(time.RFC3339Nano)}
	}
	return timeField{"datetime-local", t.Format("2006-01-02T15:04:05.999")}
}
