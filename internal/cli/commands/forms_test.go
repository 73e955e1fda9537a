package commands

import (
	"strings"
	"testing"
	"time"

	"reparto/internal/cli"
)

func TestStandardInput_SavedOnWindows_IsReadAsTheCleanText(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, ".*a.*", "enqueue", "--id", "a", "echo", "hi")
	for name, save := range map[string]func(string) string{
		"UTF-8":  func(s string) string { return "\uFEFF" + s },
		"UTF-16": func(s string) string { return "\xFF\xFE" + strings.Join(strings.Split(s, ""), "\x00") + "\x00" },
	} {
		if code, out, errs := b.asked(t, save("x\r\ny\r\n"), "submit", "echo", "-"); code != cli.OK || out != "x\ny\n" {
			t.Errorf("lines in %s: exit code %d, %q, %s", name, code, out, errs)
		}
		if code, out, errs := b.asked(t, save("a\r\n\r\n"), "wait", "-"); code != cli.OK || out != "hi\n" {
			t.Errorf("IDs in %s: exit code %d, %q, %s", name, code, out, errs)
		}
	}
}

func TestFlags_TypedForms_AreAccepted(t *testing.T) {
	b := startBalancer(t, nil)
	date := time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	b.want(t, cli.OK, "later\n--run-at is "+date+"T00:00:00Z.*", "enqueue", "--id", "later", "--run-at", date, "echo", "1")
	b.want(t, cli.OK, ".*"+date+"T00:00:00Z.*", "get", "later")
	b.want(t, cli.OK, ".*later.*", "list", "--state", "SCHEDULED")
	b.want(t, cli.OK, ".*1000/24h.*", "functions", "limits", "echo", "--rate", "1000/1d")
	b.want(t, cli.OK, ".*2028-02-29T05:00:00Z.*", "schedule", "next", "CRON_TZ=america/new_york 0 0 L * ?", "--from", "2028-02-01")
	b.want(t, cli.OK, "s: next run.*", "schedule", "put", "s", "--cron", "@every 5m", "--zone", "utc", "--function", "echo")
	b.want(t, cli.OK, ".*every 5m.*", "schedule", "get", "s")
	if code, _, errs := b.asked(t, "", "enqueue", "--run-at", date+" 18:00", "echo", "1"); code != cli.Usage || !strings.Contains(errs, "time zone") {
		t.Errorf("a time without a zone: exit code %d, %s", code, errs)
	}
}
