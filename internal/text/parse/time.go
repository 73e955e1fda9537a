package parse

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// units maps the names of units to those of time.ParseDuration, and to d and w.
var units = func() map[string]string {
	all := map[string]string{}
	for _, names := range []string{
		"ns", "us µs μs", "ms msec millisecond milliseconds", "s sec secs second seconds", "m min mins minute minutes",
		"h hr hrs hour hours", "d day days", "w week weeks",
	} {
		for name := range strings.FieldsSeq(names) {
			all[name], _, _ = strings.Cut(names, " ")
		}
	}
	return all
}()

var durationPart = regexp.MustCompile(`^\s*([0-9.]+)\s*(\pL+)`)

// Duration parses a duration such as 90s, 1h30m, 1h 30m, 5 min, 7d or 2w. A day has 24 hours.
// 1M is an error, since it may mean a month.
func Duration(s string) (time.Duration, error) {
	s = strings.TrimSpace(s)
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}
	wrong := errors.New("want a duration such as 90s, 1h30m, 7d or 2w, up to 292 years")
	if len(s) > maxLen {
		return 0, wrong
	}
	rest := strings.TrimLeft(s, "+-")
	plain := s[:len(s)-len(rest)]
	for rest != "" {
		m := durationPart.FindStringSubmatch(rest)
		if m == nil || m[2] == "M" {
			return 0, wrong
		}
		number, unit := m[1], units[strings.ToLower(m[2])]
		if hours := map[string]float64{"d": 24, "w": 7 * 24}[unit]; hours > 0 {
			n, err := strconv.ParseFloat(number, 64)
			if err != nil {
				return 0, wrong
			}
			number, unit = strconv.FormatFloat(n*hours, 'f', -1, 64), "h"
		}
		plain, rest = plain+number+cmp.Or(unit, "?"), rest[len(m[0]):]
	}
	d, err := time.ParseDuration(plain)
	if err != nil {
		return 0, wrong
	}
	return d, nil
}

var rateForm = regexp.MustCompile(`(?i)^\s*([^/\s]+)(?:\s*/\s*|\s+per\s+)(([0-9.]?).*)$`)

// Rate parses a count per time, such as 50/s, 50/min, 50 per hour or 1000/1d.
func Rate(s string) (count int, per time.Duration, err error) {
	wrong := errors.New("want a number per time, such as 50/s, 100/15m or 1000/1d")
	m := rateForm.FindStringSubmatch(s)
	if m == nil {
		return 0, 0, wrong
	}
	period := m[2]
	if m[3] == "" {
		period = "1" + period
	}
	n, badCount := Int(m[1], strconv.IntSize)
	per, badPeriod := Duration(period)
	if badCount != nil || badPeriod != nil {
		return 0, 0, wrong
	}
	return int(n), per, nil
}

// PerSecond parses a rate, or a number that is one per second.
func PerSecond(s string) (float64, error) {
	if f, err := Float(s); err == nil {
		return f, nil
	}
	count, per, err := Rate(s)
	if err != nil || per <= 0 {
		return 0, errors.New("want a number per second such as 50 or 0.5, or a rate such as 50/min")
	}
	return float64(count) / per.Seconds(), nil
}

var timeForm = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:(?:T|\s+)(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?\s*(?:(Z|UTC|GMT)|([+-]\d\d)(?::?(\d\d))?)?)?$`)

// Time parses a time with its zone, such as 2027-01-31T18:00:00Z or 2027-01-31 18:00 +01:00. A
// date alone is 00:00 UTC. A time of day without a zone is an error.
func Time(s string) (time.Time, error) {
	wrong := errors.New("want a time such as 2027-01-31T18:00:00Z, or 2027-01-31 for 00:00 UTC")
	m := timeForm.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(s)))
	if m == nil || len(s) > maxLen {
		return time.Time{}, wrong
	}
	date, clock, seconds, utc, hours, minutes := m[1], m[2], m[3], m[4], m[5], m[6]
	zone := "Z"
	if hours != "" {
		zone = hours + ":" + cmp.Or(minutes, "00")
	}
	local := date + "T" + cmp.Or(clock, "00:00") + cmp.Or(seconds, ":00")
	t, err := time.Parse(time.RFC3339, local+zone)
	switch {
	case err != nil:
		return time.Time{}, wrong
	case clock != "" && utc == "" && hours == "":
		return time.Time{}, errors.New("want a time zone too, such as " + local + "Z for UTC or " + local + "+01:00")
	}
	return t, nil
}

// irregularWords are the words in names of time zones that are not a capital and small letters.
var irregularWords = func() map[string]string {
	all := map[string]string{}
	for word := range strings.FieldsSeq(`au es of ACT CET CHAT CST CDT EDT EET EST GB GMT HST IN LHI MDT MET MST NSW NZ PDT PRC PST ROC ROK
		SU UCT US UTC WET BajaNorte BajaSur ComodRivadavia DeNoronha DumontDUrville EasterIsland McMurdo`) {
		all[strings.ToLower(word)] = word
	}
	return all
}()

var zoneWord = regexp.MustCompile(`[a-z]+`)

// Zone spells the name of a time zone as the IANA database does: America/New_York for
// america/new york. It does not check that the zone exists.
func Zone(name string) string {
	if len(name) > maxLen {
		return name
	}
	words := strings.ToLower(strings.Join(strings.Fields(name), "_"))
	return zoneWord.ReplaceAllStringFunc(words, func(word string) string {
		return cmp.Or(irregularWords[word], strings.ToUpper(word[:1])+word[1:])
	})
}
