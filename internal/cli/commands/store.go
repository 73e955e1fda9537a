package commands

import (
	"context"

	"github.com/spf13/cobra"

	"reparto/internal/cli/display"
	"reparto/internal/cli/storetools"
)

const storeLong = `store backs up and restores the durable tasks of a balancer: their payloads,
outcomes and attempts, the schedules, and which functions are paused.

checkpoint makes a running balancer copy its store to its own disk. export
writes such a copy, or the directory of a stopped balancer, to one file. import
makes a store from that file. docs/operate/backup.md has the whole procedure.`

const storeExamples = `  client store export $(client store checkpoint) > tasks.backup
  client store import reparto-data < tasks.backup`

func newStore() *cobra.Command {
	c := &cobra.Command{Use: "store", Short: "Back up and restore durable tasks", Long: storeLong, Example: storeExamples, Args: cobra.NoArgs}
	c.AddCommand(newCheckpoint(), storetools.NewExport(), storetools.NewImport(), storetools.NewCopy(), storetools.NewMigrate())
	return c
}

const checkpointLong = `checkpoint makes a running balancer copy its store to a new directory on its own
disk, and prints the path. The copy has every task that was acknowledged before.
It takes little time and space, and delays no task.

The balancer keeps its last two checkpoints (--checkpoints). Export them to
another disk: before that they are not a backup. The command needs the right to
administer.`

func newCheckpoint() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{
		Use: "checkpoint [flags]", Short: "Copy the store of a running balancer", Long: checkpointLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.with(cmd, func(ctx context.Context) error {
			dir, err := c.admin.Checkpoint(ctx)
			if err == nil && c.asJSON() {
				return c.json(struct {
					Directory string `json:"directory"`
				}{dir})
			}
			if err == nil {
				c.printf("%s\n", display.Clean(dir))
			}
			return err
		})
	}
	return cmd
}
