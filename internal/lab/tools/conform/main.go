// Command conform examines whether an SDK keeps the contract.
package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/lab/conformance"
	"reparto/internal/lab/conformance/godriver"
	"reparto/internal/text/textfile"
)

func main() { os.Exit(cli.Main(run)) }

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
}

const long = `conform plays a scripted balancer against an SDK, and prints which rows of the
exam the SDK passes. It controls the SDK through a driver program; see
docs/internals/sdk-drivers.md. For a failed row it prints the last messages.

Exit codes: 0 no row failed, 1 a row failed or a driver did not start, 2 wrong
usage.`

const examples = `  conform
  conform --driver 'python3 sdk/python/conformance/driver.py' --run 'drain/*'`

type flags struct {
	conformance.Options
	drivers, patterns []string
	known, markdown   string
}

func newCommand() *cobra.Command {
	var f flags
	c := &cobra.Command{
		Use: "conform", Short: "Examine an SDK", Long: long, Example: examples, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			rows, err := f.check()
			if err != nil {
				return cli.Exit(cli.Usage, err)
			}
			return f.examine(c.Context(), rows, c.OutOrStdout())
		},
	}
	s := c.Flags()
	s.SortFlags = false
	s.StringArrayVar(&f.drivers, "driver", []string{"go"}, "the driver's `COMMAND`, split at spaces, or go for the Go SDK; may be repeated")
	s.StringSliceVar(&f.patterns, "run", nil, "run only the rows that match this `PATTERN`, such as 'drain/*'; may be repeated")
	s.StringVar(&f.known, "known", "", "`FILE` of rows that are expected to fail, one pattern per line; # begins a comment")
	s.StringVar(&f.markdown, "markdown", "", "write the results of all drivers to this `FILE`")
	s.IntVar(&f.Parallel, "parallel", 4, "rows that run at a time")
	s.DurationVar(&f.Timeout, "timeout", time.Minute, "how long a row waits for each thing that it expects")
	c.AddCommand(&cobra.Command{
		Use: "driver", Short: "Act as the driver of the Go SDK", Hidden: true, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return godriver.Run(c.Context(), c.InOrStdin(), c.OutOrStdout(), slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)))
		},
	})
	return c
}

// check validates the flags, reads the known failures, and returns the rows to run.
func (f *flags) check() ([]conformance.Row, error) {
	if f.Parallel < 1 || f.Timeout <= 0 {
		return nil, fmt.Errorf("--parallel is %d, --timeout is %v; give more than 0 for both", f.Parallel, f.Timeout)
	}
	if f.known != "" {
		text, err := os.ReadFile(f.known)
		if err != nil {
			return nil, fmt.Errorf("--known: %w", err)
		}
		for line := range strings.Lines(string(textfile.Text(text))) {
			line, _, _ = strings.Cut(line, "#")
			for pattern := range strings.FieldsSeq(line) {
				rows, err := conformance.Select(pattern)
				if err != nil {
					return nil, fmt.Errorf("--known %s: %w", f.known, err)
				}
				f.Known = append(f.Known, rows...)
			}
		}
	}
	return conformance.Select(f.patterns...)
}

func (f *flags) examine(ctx context.Context, rows []conformance.Row, out io.Writer) error {
	var reports []conformance.Report
	failed := 0
	for _, driver := range f.drivers {
		command := strings.Fields(driver)
		if driver == "go" {
			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("find the Go driver: %w", err)
			}
			command = []string{self, "driver"}
		}
		exam, err := conformance.Run(ctx, command, rows, f.Options)
		if err != nil {
			return err
		}
		if _, err := io.WriteString(out, exam.Text()); err != nil {
			return err
		}
		reports, failed = append(reports, exam), failed+exam.Count(conformance.Failed)
	}
	if f.markdown != "" {
		if err := os.WriteFile(f.markdown, []byte(conformance.Markdown(reports)), 0o644); err != nil {
			return fmt.Errorf("--markdown: %w", err)
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d rows failed", failed, len(rows)*len(reports))
	}
	return nil
}
