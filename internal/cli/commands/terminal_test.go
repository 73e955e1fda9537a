package commands

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/charmbracelet/x/ansi"
	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// openTerminal returns a terminal of this size, and a function that returns its output
// so far.
func openTerminal(t *testing.T, columns, rows uint16) (keyboard, terminal *os.File, screen func() string) {
	t.Helper()
	keyboard, terminal = openPTY(t, columns, rows)
	seen := &text{}
	var reading sync.WaitGroup
	reading.Go(func() { _, _ = io.Copy(seen, keyboard) }) // ends with an error when the terminal is closed
	t.Cleanup(func() {
		terminal.Close()
		reading.Wait()
		keyboard.Close()
	})
	return keyboard, terminal, func() string { return strings.ReplaceAll(seen.String(), "\r\n", "\n") }
}

// inTerminal runs a command line in a terminal with 80 columns and returns what it shows.
func inTerminal(t *testing.T, args ...string) string {
	t.Helper()
	return inTerminalOf(t, 80, args...)
}

func inTerminalOf(t *testing.T, columns uint16, args ...string) string {
	t.Helper()
	_, terminal, screen := openTerminal(t, columns, 24)
	var errs bytes.Buffer
	if code := Run(t.Context(), args, strings.NewReader(""), terminal, &errs); code != cli.OK {
		t.Errorf("client %s: exit code %d, %s", strings.Join(args, " "), code, &errs)
	}
	const end = "\x00end"
	if _, err := io.WriteString(terminal, end); err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(screen(), end) { // the reader may be behind
		if t.Context().Err() != nil {
			t.Fatal("the terminal does not show what was written")
		}
	}
	out, _, _ := strings.Cut(screen(), end)
	return out
}

func wantNarrow(t *testing.T, what, out string) {
	t.Helper()
	for line := range strings.Lines(out) {
		isCommand := strings.HasPrefix(strings.TrimSpace(line), "reparto ") // it stays whole, so that it can be pasted
		if width := ansi.StringWidth(strings.TrimSuffix(line, "\n")); width > 80 && !isCommand {
			t.Errorf("%s: a line has %d columns: %s", what, width, line)
		}
	}
}

func TestTables_TerminalWith80Columns_FitWithWholeIDs(t *testing.T) {
	b := startBalancer(t, worker.Handlers{
		"images.resize-and-crop": func(context.Context, worker.Task) ([]byte, error) {
			return nil, errors.New(strings.Repeat("the picture is too large ", 10))
		},
	})
	id := b.want(t, cli.OK, `.*`, "enqueue", "images.resize-and-crop", strings.Repeat("payload ", 20))
	b.want(t, cli.Failed, `ERROR: .*`, "wait", id)
	b.report(t, strings.Repeat("adapter-", 5), textClient("203.0.113.177", 1000, 1e12, age2))
	for _, c := range []struct{ args, want string }{
		{"list", "(?m)^" + id + `  images\S*…  FAILED `},
		{"list --state failed", "(?m)^" + id + `  images\S*…  .*the picture.*…$`},
		{"workers", `(?m)^w1 +127.0.0.1:\d+ +ready `},
		{"functions", `(?m)^images.resize-\S+ +open +0 +0 `},
		{"top --once", `(?m)^images.resize-\S+ +open +0 +0 `},
		{"legacy", `(?m)^203\.0\.113\.\d+ +client `},
		{"get " + id, `(?m)^failure +HANDLER_ERROR: the picture .*\n +\S.*\n`},
		{"explain " + id, `(?m)^` + id + ` FAILED: It failed at .*\S\n\S.*picture`},
		{"doctor --largest -1", `(?m)^skip  idle +\S.*\S\n {26}\S`},
	} {
		out := inTerminal(t, append(strings.Fields(c.args), "--balancer", b.address)...)
		wantNarrow(t, c.args, out)
		if !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("%s: %s is not in\n%s", c.args, c.want, out)
		}
		switch strings.Fields(c.args)[0] {
		case "top", "get", "explain", "doctor": // they have no --wide, or no columns
			continue
		}
		_, whole, _ := b.asked(t, "", strings.Fields(c.args)...)
		if wide := inTerminal(t, append(strings.Fields(c.args), "--wide", "--balancer", b.address)...); len(strings.Fields(wide)) < len(strings.Fields(whole)) {
			t.Errorf("%s --wide lacks columns:\n%s\nwant\n%s", c.args, wide, whole)
		}
	}
}

func TestHelp_TerminalWith80Columns_Fits(t *testing.T) {
	every(New(), func(c *cobra.Command) {
		args := append(strings.Fields(c.CommandPath())[1:], "--help")
		wantNarrow(t, c.CommandPath(), inTerminal(t, args...))
	})
}

func every(c *cobra.Command, do func(*cobra.Command)) {
	do(c)
	for _, sub := range c.Commands() {
		every(sub, do)
	}
}

// A program that was installed as reparto names itself so, wherever it shows a command
// line.
func TestInstalledProgram_HelpAndMessages_HaveItsName(t *testing.T) {
	testkit.Long(t)
	defer func(name string) { os.Args[0] = name }(os.Args[0])
	os.Args[0] = "/usr/local/bin/reparto"
	b := startBalancer(t, nil)
	names := []string{}
	every(New(), func(c *cobra.Command) { names = append(names, c.Name()) })
	wrong := regexp.MustCompile(`client (` + strings.Join(names, "|") + `)\b`)
	every(New(), func(c *cobra.Command) {
		var out bytes.Buffer
		Run(t.Context(), append(strings.Fields(c.CommandPath())[1:], "--help"), strings.NewReader(""), &out, &out)
		if found := wrong.FindString(out.String()); found != "" {
			t.Errorf("%s --help has %q", c.CommandPath(), found)
		}
	})
	b.want(t, cli.OK, `later\n`, "enqueue", "--delay", "1h", "--id", "later", "sum", "1")
	b.want(t, cli.Failed, `reparto wait: later: .* 'reparto explain later' says why\n`, "wait", "--timeout", "1ms", "later")
}

func TestBar_ResultsInPipe_IsNotDrawn(t *testing.T) {
	_, terminal, _ := openTerminal(t, 80, 24)
	results, into, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer results.Close()
	defer into.Close()
	if display.NewBar(into, terminal, "sum", 2, false) != nil {
		t.Error("a bar is drawn where the next program of the pipe may print")
	}
	if display.NewBar(terminal, terminal, "sum", 2, false) == nil {
		t.Error("no bar is drawn beside results on the same terminal")
	}
}
