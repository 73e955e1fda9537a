package storetools

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/host/location"
	"reparto/internal/store/archive"
	"reparto/internal/store/file"
	"reparto/internal/store/postgres"
	"reparto/internal/store/postgres/pgdial"
)

const copyLong = `copy copies a store to another one of any kind: all tasks, and which functions
are paused. FROM and TO are as in a balancer's --store: file:DIRECTORY or
postgres://HOST/DATABASE. FROM may also be a checkpoint.

Stop all balancers of both stores first. TO must be empty, and may be missing.
Until copy has succeeded, balancers refuse TO. If it fails, run it again.

With --move, FROM keeps its files, but a balancer that has it as --default-store
no longer prefers it to the configured store.`

func NewCopy() *cobra.Command {
	cmd := &cobra.Command{
		Use: "copy [flags] FROM TO", Short: "Copy a store to another one", Long: copyLong, Args: cobra.ExactArgs(2), DisableFlagsInUseLine: true,
		ValidArgsFunction: cobra.FixedCompletions([]string{"file:", "postgres://"}, cobra.ShellCompDirectiveNoSpace),
		Example:           "  client store copy file:reparto-data postgres:///reparto\n  client store copy postgres:///reparto file:reparto-data",
	}
	cluster := ClusterFlag(cmd)
	move := cmd.Flags().Bool("move", false, "afterwards mark the directory FROM as moved, so that it yields to the configured store")
	cli.NoVariable(cmd.Flags(), "move")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for i := range args {
			store, err := location.Location(args[i])
			if err != nil || !IsPostgres(store) {
				store, err = directory(args[i])
				store = "file:" + store
			}
			if err != nil {
				return err
			}
			args[i] = store
		}
		if *move && IsPostgres(args[0]) {
			return cli.Usagef("--move marks a directory, but FROM is a database: leave the flag out")
		}
		o := postgres.Options{Node: "copy", Cluster: *cluster, Log: slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))}
		return transfer(cmd, "copied", func(progress func(archive.Counts)) (archive.Counts, error) {
			return copyStore(cmd.Context(), o, route{from: args[0], to: args[1], move: *move}, progress)
		})
	}
	return cmd
}

// ClusterFlag adds the flag for the name of a group of balancers.
func ClusterFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("cluster", "reparto", "the NAME that the balancers have in their --cluster")
}

func IsPostgres(store string) bool { return pgdial.IsURL(store) }

// emptyStore is a store that balancers refuse until Complete.
type emptyStore interface {
	archive.Target
	Complete() error
	Discard() error
}

// route has the locations of the two stores of a copy.
type route struct {
	from, to string
	move     bool // from is a directory, which gets movedFile
}

func copyStore(ctx context.Context, o postgres.Options, r route, progress func(archive.Counts)) (n archive.Counts, err error) {
	source, closeSource, err := openSource(ctx, o, r.from)
	if err != nil {
		return n, err
	}
	defer func() { err = errors.Join(err, closeSource()) }()
	var target emptyStore
	if IsPostgres(r.to) {
		target, err = postgres.Create(ctx, r.to, o)
	} else {
		target, err = file.Create(ctx, strings.TrimPrefix(r.to, "file:"), file.Options{Log: o.Log})
	}
	if err != nil {
		return n, err
	}
	if n, err = archive.Copy(ctx, source, target, progress); err != nil {
		return n, errors.Join(err, target.Discard())
	}
	if err := target.Complete(); err != nil || !r.move {
		return n, err
	}
	if err := markMoved(strings.TrimPrefix(r.from, "file:")); err != nil {
		return n, fmt.Errorf("the copy is complete, but %s can't be marked as moved: %w: "+
			"give the balancer the new store as the flag --store", r.from, err)
	}
	return n, nil
}

// openSource opens a store that no balancer uses.
func openSource(ctx context.Context, o postgres.Options, from string) (_ archive.Source, closeStore func() error, err error) {
	if !IsPostgres(from) {
		s, err := file.Open(ctx, strings.TrimPrefix(from, "file:"), file.Options{ReadOnly: true, Log: o.Log})
		if err != nil {
			return nil, nil, err
		}
		return s, s.Close, nil
	}
	s, err := postgres.Open(ctx, from, o)
	if err != nil {
		return nil, nil, err
	}
	closeStore = func() error { return s.Close(10 * time.Second) }
	if err := s.InUse(ctx); err != nil {
		return nil, nil, errors.Join(err, closeStore())
	}
	return s, closeStore, nil
}
