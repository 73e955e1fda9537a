package cron

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// The indexes of the day fields in columns.
const (
	dayOfMonth = 2
	dayOfWeek  = 4
)

// dayRules are the items of the day fields that depend on the month: L for its last day, 5L for
// its last Friday, and 1#2 for its second Monday. Days of the week have their usual numbers.
type dayRules struct {
	lastDay     bool
	lastWeekday set
	nthWeekday  [5]set
}

// parse adds an item of a field to the rules, if it is one.
func (r *dayRules) parse(field int, item string) (isRule bool, err error) {
	item = strings.ToLower(item)
	weekday, nth, numbered := strings.Cut(item, "#")
	if !numbered {
		weekday = strings.TrimSuffix(item, "l")
	}
	switch {
	case field == dayOfMonth && item == "l":
		r.lastDay = true
		return true, nil
	case field == dayOfMonth && strings.ContainsAny(item, "lw"):
		return true, errors.New("the forms with W or an offset from L are not supported; give L for the last day, or days from 1 to 31")
	case field != dayOfWeek || weekday == item:
		return false, nil
	case weekday == "":
		return true, fmt.Errorf("%q lacks its day; give 5L for the last Friday, or 1#2 for the second Monday", item)
	}
	day, err := columns[dayOfWeek].value(weekday)
	switch {
	case err != nil:
	case !numbered:
		r.lastWeekday |= 1 << (day % 7)
	case len(nth) == 1 && '1' <= nth[0] && nth[0] <= '5':
		r.nthWeekday[nth[0]-'1'] |= 1 << (day % 7)
	default:
		err = fmt.Errorf("the number after # is %q; give 1 to 5", nth)
	}
	return true, err
}

// match reports whether a day matches a rule for the day of month, and one for the day of week.
func (r *dayRules) match(t time.Time) (ofMonth, ofWeek bool) {
	left := time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day() - t.Day()
	weekday := int(t.Weekday())
	return r.lastDay && left == 0, left < 7 && r.lastWeekday.has(weekday) || r.nthWeekday[(t.Day()-1)/7].has(weekday)
}
