// Package cron parses cron expressions and computes their times in any time zone. It reads
// no clock: the time and the zone are arguments.
//
//	e, err := cron.Parse("30 2 * * *")
//	at := e.Next(now, zone)
//
// Changes of a zone's offset, as for daylight saving, follow the rule of ISC cron. An
// expression whose minute or hour begins with * follows the real time: it matches whenever
// the local clock shows a matching time. Any other expression names times of the day, and
// each of them occurs once: a skipped time at the end of the gap, and a repeated time on its
// first pass.
package cron

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxLen is the length of the longest expression, in bytes.
const MaxLen = 512

// Expression is a parsed cron expression.
type Expression struct {
	minutes, hours, days, months, weekdays set
	// fixed means that neither the minute nor the hour begins with *.
	fixed bool
	// eitherDay means that neither day field begins with *, so one match of them suffices.
	eitherDay bool
	rules     dayRules
}

// set has one bit for each value.
type set uint64

func (s set) has(n int) bool { return s>>n&1 != 0 }

// column describes one of the five fields.
type column struct {
	name        string
	least, most int
	names       []string // of the values from least on; their first three letters suffice
}

var columns = [...]column{
	{"minute", 0, 59, nil},
	{"hour", 0, 23, nil},
	{"day of month", 1, 31, nil},
	{"month", 1, 12, strings.Fields("january february march april may june july august september october november december")},
	{"day of week", 0, 7, strings.Fields("sunday monday tuesday wednesday thursday friday saturday")},
}

var shorthands = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

// Parse parses five fields (minute, hour, day of month, month, day of week), or a shorthand
// such as @daily. A field is a list of *, values and ranges, each with an optional /step. A day
// field may also be ?, which means *, or have the items of dayRules. The
// error names the field and the position, counted in bytes from 1. An expression for a date
// that does not exist is an error too.
func Parse(text string) (Expression, error) {
	if len(text) > MaxLen {
		return Expression{}, fmt.Errorf("the expression has %d bytes; at most %d are allowed", len(text), MaxLen)
	}
	if long, ok := shorthands[strings.ToLower(strings.TrimSpace(text))]; ok {
		text = long
	}
	words := strings.Fields(text)
	if strings.Contains(text, "TZ=") {
		return Expression{}, fmt.Errorf("%q contains a time zone; give the zone separately", text)
	}
	if len(words) == len(columns)+1 || len(words) == len(columns)+2 {
		return Expression{}, fmt.Errorf("%q has %d fields; give 5 fields, without seconds, a year or a command; for ticks less than a minute apart, give every", text, len(words))
	}
	if len(words) != len(columns) {
		return Expression{}, fmt.Errorf("%q does not have 5 fields; give minute, hour, day of month, month and day of week, or @hourly, @daily, @weekly, @monthly or @yearly", text)
	}
	var sets [len(columns)]set
	var rules dayRules
	at := 0
	for i, word := range words {
		at += strings.Index(text[at:], word)
		if word == "?" && (i == dayOfMonth || i == dayOfWeek) {
			word, words[i] = "*", "*"
		}
		for item := range strings.SplitSeq(word, ",") {
			var s set
			isRule, err := rules.parse(i, item)
			if !isRule {
				s, err = columns[i].parse(item)
			}
			if err != nil {
				return Expression{}, fmt.Errorf("%q: %s at position %d: %w", text, columns[i].name, at+1, err)
			}
			sets[i] |= s
			at += len(item) + 1
		}
		at-- // no comma follows the last item
	}
	e := Expression{
		minutes: sets[0], hours: sets[1], days: sets[2], months: sets[3], weekdays: sets[4] | sets[4]>>7, // 7 is Sunday too
		fixed: words[0][0] != '*' && words[1][0] != '*', eitherDay: words[2][0] != '*' && words[4][0] != '*',
		rules: rules,
	}
	if e.Next(time.Unix(0, 0), time.UTC).IsZero() {
		return Expression{}, fmt.Errorf("%q never matches: none of its months has such a day of month", text)
	}
	return e, nil
}

// parse parses one item of a list.
func (c *column) parse(item string) (s set, err error) {
	span, stepText, stepped := strings.Cut(item, "/")
	step := uint64(1)
	if stepped {
		if step, err = strconv.ParseUint(stepText, 10, 8); err != nil || step < 1 || int(step) > c.most+1-c.least {
			return 0, fmt.Errorf("the step is %q; give 1 to %d", stepText, c.most+1-c.least)
		}
	}
	from, to := c.least, c.most
	if span != "*" {
		if from, to, err = c.span(span, stepped); err != nil {
			return 0, err
		}
	}
	for n := from; n <= to; n += int(step) {
		s |= 1 << n
	}
	return s, nil
}

// span parses a value or a range. A value with a step is a range up to the greatest value.
func (c *column) span(text string, stepped bool) (from, to int, err error) {
	first, last, ranged := strings.Cut(text, "-")
	from, err = c.value(first)
	switch {
	case err != nil || !ranged && !stepped:
		return from, from, err
	case !ranged:
		return from, c.most, nil
	}
	if to, err = c.value(last); from > 0 && to == 0 && last != "" && last[0] > '9' {
		to = 7
	}
	if err == nil && to < from {
		err = fmt.Errorf("the range %q descends; give two ranges, such as %d-%d,%d-%d", text, from, c.most, c.least, to)
	}
	return from, to, err
}

func (c *column) value(text string) (int, error) {
	if i := slices.IndexFunc(c.names, func(name string) bool { return strings.EqualFold(text, name) || strings.EqualFold(text, name[:3]) }); i >= 0 {
		return c.least + i, nil
	}
	if n, err := strconv.ParseUint(text, 10, 8); err == nil && int(n) >= c.least && int(n) <= c.most {
		return int(n), nil
	}
	names := ""
	if c.names != nil {
		names = fmt.Sprintf(", or %.3s to %.3s", c.names[0], c.names[len(c.names)-1])
	}
	return 0, fmt.Errorf("the value is %q; give %d to %d%s", text, c.least, c.most, names)
}
