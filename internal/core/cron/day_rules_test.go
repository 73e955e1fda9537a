package cron

import (
	"strings"
	"testing"
	"time"
)

func TestNext_ExtendedForms_MatchTheirDays(t *testing.T) {
	for text, want := range map[string]string{
		"0 0 L * *":                 "01-31 02-29 03-31 04-30",
		"0 0 15,l * ?":              "01-15 01-31 02-15 02-29",
		"0 0 ? * 5L":                "01-28 02-25 03-31 04-28",
		"0 0 * * 7L":                "01-30 02-27 03-26 04-30",
		"0 0 * * 1#2":               "01-10 02-14 03-13 04-10",
		"0 0 * * tue#5":             "02-29 05-30 08-29 10-31",
		"0 0 L * Monday#1":          "01-03 01-31 02-07 02-29",
		"0 0 ? * Saturday-Sunday":   "01-02 01-08 01-09 01-15",
		"0 0 1 July,September-12 *": "07-01 09-01 10-01 11-01",
	} {
		e, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		var days []string
		for at := time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC); len(days) < 4; days = append(days, at.Format("01-02")) {
			at = e.Next(at, time.UTC)
		}
		if got := strings.Join(days, " "); got != want {
			t.Errorf("%s: %s; want %s", text, got, want)
		}
	}
}

func TestParse_UnsupportedForms_AreRefusedByName(t *testing.T) {
	for text, want := range map[string]string{
		"0 0 12 * * ?": "without seconds", "0 0 15W * *": "with W or an offset", "0 0 L-2 * *": "with W or an offset", "0 0 * * L": "lacks its day",
		"0 0 * * 1#6": "1 to 5", "0 0 * * 8L": "0 to 7", "? 0 * * *": "minute",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", text, err, want)
		}
	}
}
