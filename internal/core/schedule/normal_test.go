package schedule

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestNormal(t *testing.T) {
	for want, typed := range map[string]Timing{
		`["@daily"] 0s "UTC"`:                     {Cron: []string{"@daily"}, Zone: "utc"},
		`["0 9 * * *"] 0s "America/New_York"`:     {Cron: []string{"CRON_TZ=america/new_york 0 9 * * *"}},
		`["@daily" "@weekly"] 0s "Europe/Berlin"`: {Cron: []string{"@daily", "TZ=Europe/Berlin @weekly"}, Zone: "europe/berlin"},
		`[] 1h30m0s ""`:                           {Cron: []string{"@every 1h 30m"}},
		`["@daily"] 0s "mars/base"`:               {Cron: []string{"@daily"}, Zone: "mars/base"},
		`zones "" and "Asia/Tokyo"`:               {Cron: []string{"@daily", "CRON_TZ=Asia/Tokyo @weekly"}},
		`zones "Asia/Tokyo" and ""`:               {Cron: []string{"CRON_TZ=Asia/Tokyo @weekly", "@daily"}},
		`zones "UTC" and "Asia/Tokyo"`:            {Cron: []string{"CRON_TZ=Asia/Tokyo @daily"}, Zone: "UTC"},
		`a second interval`:                       {Cron: []string{"@every 5m"}, Every: time.Minute},
		`has no interval`:                         {Cron: []string{"@every often"}},
	} {
		normal, err := typed.Normal(time.LoadLocation)
		got := fmt.Sprintf("%q %v %q", normal.Cron, normal.Every, normal.Zone)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%+v: %s; want %s", typed, got, want)
		}
	}
}
