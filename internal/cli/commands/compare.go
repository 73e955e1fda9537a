package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/border/textport"
	"reparto/internal/border/textport/traffic"
	"reparto/internal/cli"
	"reparto/internal/cli/compare"
	"reparto/internal/cli/display"
	"reparto/internal/core/task"
	"reparto/internal/text/timespan"
	"reparto/internal/text/visible"
)

const compareLong = `compare shows whether a new worker answers as the old ones did. It submits the
payloads that --legacy-record has written to FILE, to the function of the new
worker, and compares each answer with the recorded one, as a text client would
read them. Each task runs again, with its side effects.

The file is checked before anything is submitted. A last line that is not
complete is skipped.

Exit codes: 0 all answers are the same, 1 some differ or the comparison could
not be finished, 2 wrong usage or a damaged file, 3 no connection.`

// compareFlags are the command's flags.
type compareFlags struct {
	caller
	compare.Options
	function string
	window   int
	timeout  time.Duration
}

func newCompare() *cobra.Command {
	f := &compareFlags{}
	c := &cobra.Command{
		Use: "compare FILE --function FUNCTION [flags]", Short: "Replay recorded tasks of text clients, and compare the answers", Long: compareLong,
		Example: "  client compare traffic.jsonl --function sum.new", Args: cobra.ExactArgs(1), DisableFlagsInUseLine: true,
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return cli.Exit(cli.Usage, err)
			}
			file, tasks, err := openRecording(args[0], c.ErrOrStderr())
			if err != nil {
				return cli.Exit(cli.Usage, err)
			}
			defer func() { _ = file.Close() }() // it was only read
			return f.with(c, func(ctx context.Context) error { return f.compare(ctx, file, tasks) })
		},
	}
	s := c.Flags()
	f.addFlags(s)
	s.StringVar(&f.function, "function", "", "the function that the new worker offers")
	s.BoolVar(&f.IgnoreSpace, "ignore-space", false, "ignore all white space in the answers")
	s.BoolVar(&f.AsJSON, "as-json", false, "compare answers that are JSON by their values, whatever the order of keys or the form of numbers")
	s.IntVar(&f.window, "window", 1, "tasks at a time; more than the worker has slots add to its latency")
	s.DurationVar(&f.timeout, "timeout", time.Minute, "how long one task may take; then it counts as a difference")
	withoutVariables(s, "function", "window", "timeout") // those are meant for other commands
	return c
}

func (f *compareFlags) check() error {
	switch {
	case f.function == "":
		return errors.New("--function is missing; give the function of the new worker")
	case f.window < 1 || f.window > 10_000:
		return fmt.Errorf("--window is %d; give 1 to 10000", f.window)
	case f.timeout <= 0:
		return fmt.Errorf("--timeout is %v; give more than 0", f.timeout)
	}
	return task.CheckFunction(f.function)
}

// openRecording checks a whole file, and returns it at its beginning, with the number of its tasks.
func openRecording(name string, stderr io.Writer) (file *os.File, tasks int, err error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("%s is not a regular file; compare must read it twice", name)
	}
	if file, err = os.Open(name); err != nil {
		return nil, 0, err
	}
	for _, err = range traffic.Read(file) {
		if err == nil {
			tasks++
		}
	}
	if errors.Is(err, traffic.ErrTorn) {
		_, err = fmt.Fprintf(stderr, "%s: %v, and is skipped\n", name, err)
	}
	if err == nil && tasks == 0 {
		err = errors.New("it has no tasks; record some with --legacy-record")
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(fmt.Errorf("%s: %s", name, display.Clean(err.Error())), file.Close())
	}
	return file, tasks, nil
}

// compare replays the first tasks of a recording, which may still grow.
func (f *compareFlags) compare(ctx context.Context, file io.Reader, tasks int) error {
	f.notef("%s will run again, with all side effects", display.Count(tasks, "task", "tasks"))
	report, bar := compare.NewReport(f.Options), display.NewBar(io.Discard, f.stderrFile, f.function, tasks, false)
	var mu sync.Mutex
	replays, ctx := errgroup.WithContext(ctx)
	replays.SetLimit(f.window)
	for e, err := range traffic.Read(file) {
		replays.Go(func() error {
			if err != nil {
				return fmt.Errorf("the file has changed: %w", err)
			}
			a, err := f.replay(ctx, e.Payload)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				report.Add(e, a)
				bar.Add()
			}
			return err
		})
		if tasks--; tasks == 0 || ctx.Err() != nil {
			break
		}
	}
	err := replays.Wait()
	if bar.Close(); err == nil && tasks > 0 {
		err = errors.New("the file has become shorter, or the comparison was interrupted")
	}
	if err != nil {
		return err
	}
	report.Finish()
	if err := f.print(report); err != nil || report.Same == report.Tasks {
		return err
	}
	return cli.Exit(cli.Failed, nil)
}

// replay returns an error only if the fault is not that of this task.
func (f *compareFlags) replay(ctx context.Context, payload string) (compare.Answer, error) {
	began := time.Now()
	out, err := f.client.Submit(ctx, client.Task{Function: f.function, Payload: []byte(payload), Timeout: f.timeout, FailFast: true})
	a := compare.Answer{Text: strings.TrimRight(string(out.Result), "\r\n"), Took: time.Since(began)}
	if err == nil {
		return a, nil
	}
	if hasReason(err, reason.NoWorker) {
		return a, fmt.Errorf("no worker offers %s; start the new one with that function", f.function)
	}
	if _, failed := errors.AsType[*client.TaskError](err); !failed && !hasReason(err, reason.TaskExpired) && !hasReason(err, reason.PayloadTooLarge) {
		return a, err
	}
	a.Text, a.Reason = textport.ErrorLine(err), failureOf(err).Reason
	return a, nil
}

func (f *compareFlags) print(r *compare.Report) error {
	if r.LineBreaks > 0 {
		f.notef("%s a line break, for which a text client would get an ERROR", display.Count(r.LineBreaks, "answer that counts as the same has", "answers that count as the same have"))
	}
	if f.asJSON() {
		return json.NewEncoder(visible.JSONWriter(f.out)).Encode(r)
	}
	f.printf("%d of %d answers are the same.\n", r.Same, r.Tasks)
	for _, g := range r.Differences {
		old, fresh := aroundDifference(g.Example.Recorded, g.Example.New)
		f.printf("\n%s: %s, such as line %d\n  payload   %s\n  recorded  %s\n  new       %s\n",
			display.Count(g.Tasks, "task", "tasks"), display.Short(g.Kind, 160), g.Example.Line, display.Short(g.Example.Payload, 200), old, fresh)
	}
	f.printf("\n")
	row := func(name string, l compare.Latencies) []string {
		seconds := func(s float64) string { return timespan.Rounded(time.Duration(s * float64(time.Second))) }
		return []string{name, seconds(l.P50), seconds(l.P99), seconds(l.Max)}
	}
	return f.table([]display.Column{{Head: "LATENCY"}, {Head: "P50"}, {Head: "P99"}, {Head: "MAX"}}, [][]string{row("recorded", r.Recorded), row("new", r.New)})
}

// aroundDifference quotes two texts, so that white space shows, from shortly before they differ.
func aroundDifference(a, b string) (string, string) {
	x, y, same := []rune(a), []rune(b), 0
	for same < min(len(x), len(y)) && x[same] == y[same] {
		same++
	}
	if same < 150 {
		return `"` + display.Short(a, 200) + `"`, `"` + display.Short(b, 200) + `"`
	}
	return `"…` + display.Short(string(x[same-50:]), 200) + `"`, `"…` + display.Short(string(y[same-50:]), 200) + `"`
}
