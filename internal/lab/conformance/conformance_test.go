package conformance

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/cli"
	"reparto/internal/lab/conformance/godriver"
	"reparto/internal/test/testkit"
)

// TestMain also acts as a driver: "driver" is the Go SDK's, and "print LINE…" prints the
// lines and ignores all operations.
func TestMain(m *testing.M) {
	switch args := append(os.Args[1:], ""); args[0] {
	case "driver":
		os.Exit(cli.Main(func(ctx context.Context, _ []string, stdin io.Reader, stdout, _ io.Writer) int {
			if err := godriver.Run(ctx, stdin, stdout, slog.Default()); err != nil {
				panic(err)
			}
			return cli.OK
		}))
	case "print":
		fmt.Print(strings.Join(args[1:], "\n"))
		_, _ = io.Copy(io.Discard, os.Stdin)
	default:
		goleak.VerifyTestMain(m)
	}
}

func printing(lines ...string) []string { return append([]string{os.Args[0], "print"}, lines...) }

func TestExam_GoSDK_PassesEveryRowButOne(t *testing.T) {
	testkit.BeforeRelease(t)
	exam, err := Run(t.Context(), []string{os.Args[0], "driver"}, allRows, Options{Parallel: 8})
	if err != nil || exam.Count(Passed) != len(allRows)-1 || exam.Count(Skipped) != 1 {
		t.Fatalf("%v\n%s", err, exam.Text())
	}
}

func TestRun_InvalidDriver_IsAnError(t *testing.T) {
	for want, command := range map[string][]string{
		"command is empty": nil,
		"not found":        {"no-such-driver"},
		"is not an event":  printing("starting"),
		"unknown event":    printing(`{"ev":"hi"}`),
		"has no sdk":       printing(`{"ev":"hello"}`),
		"only a may row":   printing(`{"ev":"hello","sdk":"X","skips":{"tls/worker":"no TLS"}}`),
	} {
		if _, err := Run(t.Context(), command, nil, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRun_EachKindOfRow_GetsItsVerdict(t *testing.T) {
	waits := func(x *scene) {
		x.timeout = time.Millisecond
		x.registration()
	}
	slow := func(x *scene) { x.check(x.millis(1) > 1, "too slow") }
	rows := []Row{
		{"waits", "", must, waits}, {"timed", "", must | timed, slow}, {"untimed", "", must, slow},
		{"enqueue/batch", "", may, waits}, {"known", "", must, waits}, {"mended", "", must, func(*scene) {}},
		{"steps/new", "", may | announced, waits}, {"manual/new", "", may | announced, waits},
	}
	driver := printing(`{"ev":"hello","sdk":"X","features":["manual"],"skips":{"enqueue/batch":"one per call"}}`)
	exam, err := Run(t.Context(), driver, rows, Options{Known: rows[4:6]})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []Verdict{Failed, Passed, Failed, Skipped, Known, Failed, Skipped, Failed} {
		if got := exam.Results[i]; got.Verdict != want {
			t.Errorf("%s: got %s, want %s", got.Name, got.Verdict, want)
		}
	}
	output := exam.Text() + Markdown([]Report{exam})
	for _, want := range []string{"waited 1ms for a Work stream", `"ev":"hello"`, "| `waits` | must |", "- `waits`: FAIL", "- `enqueue/batch`: not offered: one per call"} {
		if !strings.Contains(output, want) {
			t.Errorf("%q is not in\n%s", want, output)
		}
	}
}
