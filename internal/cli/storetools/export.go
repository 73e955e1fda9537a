// Package storetools has the commands that work on a store itself, without a balancer.
package storetools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/host/location"
	"reparto/internal/store/archive"
	"reparto/internal/store/file"
	"reparto/internal/text/redact"
)

const exportLong = `export writes a store to standard output: all tasks, and which functions are
paused. DIRECTORY is a checkpoint or the --store directory of a stopped
balancer, with or without "file:", and is only read. While a balancer uses it,
export refuses it: make a checkpoint first.

The file is neither compressed nor encrypted, and contains all payloads. import
detects a damaged or truncated file.`

func NewExport() *cobra.Command {
	return &cobra.Command{
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
		Use:               "export DIRECTORY", Short: "Write a store to standard output", Long: exportLong, Args: cobra.ExactArgs(1),
		Example: "  client store export reparto-data > tasks.backup\n  client store export reparto-data | gzip > tasks.backup.gz",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := directory(args[0])
			if err != nil {
				return err
			}
			if display.IsTerminal(cmd.OutOrStdout()) {
				return cli.Usagef("an export is not for a terminal: add \"> FILE\"")
			}
			log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
			return transfer(cmd, "exported", func(progress func(archive.Counts)) (archive.Counts, error) {
				n, err := exportStore(cmd.Context(), log, dir, cmd.OutOrStdout(), progress)
				if errors.Is(err, file.ErrInUse) {
					err = fmt.Errorf("a balancer uses %s: export a checkpoint of it, which '%s store checkpoint' makes", dir, cmd.Root().Name())
				}
				return n, err
			})
		},
	}
}

// exportStore exports a store. It logs damage that does not prevent the export.
func exportStore(ctx context.Context, log *slog.Logger, dir string, to io.Writer, progress func(archive.Counts)) (n archive.Counts, err error) {
	s, err := file.Open(ctx, dir, file.Options{ReadOnly: true, Log: log})
	if err != nil {
		return n, err
	}
	n, err = archive.Export(ctx, s, to, progress)
	return n, errors.Join(err, s.Close())
}

const importLong = `import makes a store in DIRECTORY from standard input, which export wrote.
DIRECTORY must be missing or empty. Then start a balancer with
--store file:DIRECTORY, as the same user.

A damaged or truncated file is rejected, and nothing is left in DIRECTORY.`

func NewImport() *cobra.Command {
	return &cobra.Command{
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
		Use:               "import DIRECTORY", Short: "Make a store of an export on standard input", Long: importLong, Args: cobra.ExactArgs(1),
		Example: "  client store import reparto-data < tasks.backup\n  gunzip < tasks.backup.gz | client store import reparto-data",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := directory(args[0])
			if err != nil {
				return err
			}
			if f, is := cmd.InOrStdin().(io.Writer); is && display.IsTerminal(f) {
				return cli.Usagef("there is nothing on standard input: add \"< FILE\"")
			}
			return transfer(cmd, "imported", func(progress func(archive.Counts)) (archive.Counts, error) {
				return importStore(cmd.Context(), dir, cmd.InOrStdin(), progress)
			})
		},
	}
}

func importStore(ctx context.Context, dir string, from io.Reader, progress func(archive.Counts)) (n archive.Counts, err error) {
	s, err := file.Create(ctx, dir, file.Options{})
	if err != nil {
		return n, err
	}
	if n, err = archive.Import(ctx, s, from, progress); err != nil {
		return n, errors.Join(err, s.Discard())
	}
	return n, s.Complete()
}

// directory returns the directory of a store that is given as "DIRECTORY" or
// "file:DIRECTORY".
func directory(store string) (string, error) {
	location, err := location.Location(store)
	if err != nil {
		return "", cli.Usagef("store %.100q: %w", store, err)
	}
	dir, named := strings.CutPrefix(location, "file:")
	if !named {
		dir = store
	}
	if dir == "" || strings.HasPrefix(location, "memory:") || !named && strings.Contains(store, "://") {
		return "", cli.Usagef("store %q: give a directory, such as reparto-data or file:reparto-data", redact.URL(store))
	}
	return dir, nil
}

// transfer runs an export or import, with a progress bar on a terminal, and prints the
// totals on standard error.
func transfer(cmd *cobra.Command, done string, do func(progress func(archive.Counts)) (archive.Counts, error)) error {
	stderr := cmd.ErrOrStderr()
	b := display.NewBar(io.Discard, stderr, done, 0, true)
	n, err := do(func(archive.Counts) { b.Add() })
	b.Close()
	if cmd.Context().Err() != nil {
		return cli.Exit(cli.Interrupted, nil)
	}
	if err != nil {
		return cli.Exit(cli.Failed, err)
	}
	_, err = fmt.Fprintf(stderr, "%s %d tasks and %d settings, %.1f MB\n", done, n.Tasks, n.Settings, float64(n.Bytes)/1e6)
	return err
}
