package parse

import (
	"archive/zip"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reparto/internal/test/testkit/forms"
)

var long = strings.Repeat("1", 1<<20)

func TestBool(t *testing.T) {
	forms.Check(t, Bool, map[string]string{
		"yes": "true", "On": "true", "TRUE\r": "true", "T": "true", "1": "true",
		"No": "false", "off": "false", "False": "false", "0": "false", "": "!true or false", "2": "!true or false",
	})
}

func TestInt(t *testing.T) {
	forms.Check(t, func(s string) (int64, error) { return Int(s, 32) }, map[string]string{
		"010": "10", "-010": "-10", "08": "8", "0": "0", "000": "0", " +7 ": "7", "1_000": "1000", "0x10": "16", "0o10": "8",
		"1,000": "!digits", "1.0": "!digits", "": "!digits", "2147483648": "!2147483647", long: "!at most",
	})
}

func TestSize(t *testing.T) {
	forms.Check(t, Size, map[string]string{
		"010": "10", "-1": "-1", "10MiB": "10485760", "10 MB": "10000000", "512Mi": "536870912", "1.5gib": "1610612736", "1kb": "1000",
		"010KiB": "10240", "7 bytes": "7", "2TB": "2000000000000", "0MB": "0", ".5KiB": "512",
		"10M": "!10MiB for powers of 1024, or 10MB", "1,5MB": "!such as", "MB": "!such as", "0.1B": "!from 1 byte", "99999999TiB": "!to 8 million", long + "MB": "!such as",
	})
}

func TestDuration(t *testing.T) {
	forms.Check(t, Duration, map[string]string{
		"0": "0s", "1h30m": "1h30m0s", "1h 30m": "1h30m0s", "1d": "24h0m0s", "1.5d": "36h0m0s", "2w 1D": "360h0m0s", "-1d": "-24h0m0s",
		"5 min": "5m0s", "90 Seconds": "1m30s", "1H": "1h0m0s", "3µs": "3µs",
		"": "!such as", "5": "!such as", "1h 30": "!such as", "1M": "!such as", "1 month": "!such as", "0 years": "!such as", "1 0s": "!such as",
		"1,5h": "!such as", "999999d": "!292 years", "--1d": "!such as", long + "d": "!such as",
	})
}

func TestRate(t *testing.T) {
	forms.Check(t, func(s string) (string, error) { n, per, err := Rate(s); return fmt.Sprint(n, per), err }, map[string]string{
		"50/s": "50 1s", "50/min": "50 1m0s", "1000/1d": "1000 24h0m0s", "010 / day": "10 24h0m0s", "5 per hour": "5 1h0m0s", "2/1h 30m": "2 1h30m0s",
		"50": "!per time", "50/": "!per time", "0.5/s": "!per time", "5/M": "!per time",
	})
	forms.Check(t, PerSecond, map[string]string{"0.5": "0.5", "30/min": "0.5", "1/0s": "!per second", "NaN": "!per second"})
}

func TestTime(t *testing.T) {
	forms.Check(t, func(s string) (string, error) { at, err := Time(s); return at.UTC().Format(time.RFC3339Nano), err }, map[string]string{
		"2026-12-31": "2026-12-31T00:00:00Z", "2027-01-31 18:00:00Z": "2027-01-31T18:00:00Z", "2027-01-31t18:00z": "2027-01-31T18:00:00Z",
		"2027-01-31 18:00:00 UTC": "2027-01-31T18:00:00Z", "2027-01-31 9:00 +0130": "2027-01-31T07:30:00Z", "2027-01-31T18:00:00.25-05": "2027-01-31T23:00:00.25Z",
		"2027-01-31 18:00": "!zone too, such as 2027-01-31T18:00:00Z", "2027-02-30": "!want a time such", "01/02/2027": "!want a time such", "2027-01-31 18:00 CET": "!want a time such",
	})
}

func TestZone_EveryNameInAnyCase_IsSpelledAsInTheDatabase(t *testing.T) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	database, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	for _, f := range database.File {
		for _, typed := range []string{f.Name, strings.ToLower(f.Name), strings.ToUpper(strings.ReplaceAll(f.Name, "_", " "))} {
			if got := Zone(typed); got != f.Name {
				t.Errorf("%s is read as %s; want %s", typed, got, f.Name)
			}
		}
	}
	if len(database.File) < 500 {
		t.Errorf("the database has only %d names", len(database.File))
	}
}

func TestNearest(t *testing.T) {
	known := []string{"cron", "every", "time_zone", "max-attempts", "key"}
	for name, want := range map[string]string{"corn": "cron", "TimeZone": "time_zone", "attempts": "max-attempts", "kye": "key", "x": "", "colour": "", long: ""} {
		if got := Nearest(name, known); got != want {
			t.Errorf("%.20s: %q; want %q", name, got, want)
		}
	}
}
