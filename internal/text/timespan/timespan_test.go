package timespan

import (
	"strings"
	"testing"
	"time"

	"reparto/internal/text/parse"
)

func TestExact_ParsedDuration_ParsesAgain(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"90d": 90 * day, "2w": 14 * day, "1w2d12h": 9*day + 12*time.Hour, "1.5d": 36 * time.Hour, "-1d": -day,
		"250ms": 250 * time.Millisecond, "1h30m": 90 * time.Minute, "0": 0,
		"": -1, "5": -1, "d": -1, "1.2.3d": -1, "1 d": day, "200000d": -1, "1x": -1,
	} {
		d, err := parse.Duration(s)
		if err != nil && !strings.Contains(err.Error(), "want a duration such as") {
			t.Errorf("%q: %v", s, err)
		}
		if wrong := want == -1; wrong != (err != nil) || !wrong && d != want {
			t.Errorf("%q is %v, %v; want %v", s, d, err, want)
		}
		if again, err := parse.Duration(Exact(d)); again != d || err != nil {
			t.Errorf("%v is formatted as %q", d, Exact(d))
		}
	}
}

func TestRounded_Ages_KeepTheirUnits(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", 2400 * time.Microsecond: "2.4ms", 310_400: "310µs", 12_400_000: "12ms", -61_200 * time.Millisecond: "-1m1s",
		1540 * time.Millisecond: "1.5s", time.Minute: "1m",
		70 * time.Second: "1m10s", 100 * time.Second: "1m40s", time.Hour: "1h", time.Hour + 10*time.Second: "1h",
		10*time.Hour + 10*time.Minute: "10h10m", 20*time.Hour + 40*time.Second: "20h1m", 24 * time.Hour: "24h", 49 * time.Hour: "2d",
	} {
		if got := Rounded(d); got != want {
			t.Errorf("%d s is printed as %s, want %s", int(d.Seconds()), got, want)
		}
	}
}
