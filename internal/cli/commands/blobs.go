package commands

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

const blobsLong = `blobs shows and deletes large payloads and results in the balancer's blob store.
The commands need the right to administer.`

func newBlobs() *cobra.Command {
	c := &cobra.Command{Use: "blobs", Short: "Show the large payloads and results in the blob store", Long: blobsLong, Args: cobra.NoArgs}
	c.AddCommand(newBlobsList(), newBlobsCollect())
	return c
}

const blobsListLong = `list shows the objects in the blob store, the oldest day first: their size,
their age, and the task that they belong to. KEPT says for how long an object
stays: "task" for as long as its task exists, the time that is left for an
upload without one, "foreign" if it belongs to another store of tasks, or
"for ever" if no balancer has made it.`

func newBlobsList() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{Use: "list [flags]", Short: "List the objects in the blob store", Long: blobsListLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true}
	c.addFlags(cmd.Flags())
	c.addWatchFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return c.withView(cmd, c.blobs) }
	return cmd
}

func (c *caller) blobs(ctx context.Context) error {
	var rows [][]string
	now := time.Now()
	for b, err := range c.admin.Blobs(ctx) {
		if err == nil && c.asJSON() {
			err = c.json(b)
		}
		if err != nil {
			return err
		}
		kept := "task"
		switch left := b.KeepUntil.Sub(now); {
		case b.TaskID == "":
			kept = "for ever"
		case !b.Used && b.Foreign:
			kept = "foreign"
		case !b.Used && left <= 0:
			kept = "no longer"
		case !b.Used:
			kept = timespan.Rounded(left)
		}
		rows = append(rows, []string{display.Clean(b.TaskID), display.Size(b.Size), timespan.Rounded(now.Sub(b.Created)), kept, display.Clean(b.Key)})
	}
	if c.asJSON() {
		return nil
	}
	return c.table([]display.Column{{Head: "TASK", Least: 36}, {Head: "SIZE"}, {Head: "AGE"}, {Head: "KEPT"}, {Head: "KEY", Least: 20, Rank: 1}}, rows)
}

const blobsCollectLong = `gc deletes the objects that belong to no task any more, and uploads that were
begun and left. It frees those of deleted jobs at once, unless another task
refers to them. Any other object stays for an hour longer than a submitted task
may take (25 h by default). The balancer deletes objects of that age every 10
minutes.

The objects of other stores of tasks stay, also those from before this store
was imported or copied. Give --foreign once no other store uses the blob store.
Without it, gc waits until the balancer has run for a minute.`

func newBlobsCollect() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{Use: "gc [flags]", Short: "Delete the objects that belong to no task any more", Long: blobsCollectLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true}
	c.addFlags(cmd.Flags())
	dryRun := cmd.Flags().Bool("dry-run", false, "delete nothing, only say what would be deleted")
	cli.OneValue(cmd.Flags(), "dry-run")
	foreign := cmd.Flags().Bool("foreign", false, "also delete the objects of other stores that no task of this one has")
	cli.NoVariable(cmd.Flags(), "foreign")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.with(cmd, func(ctx context.Context) error {
			collect := c.admin.CollectBlobs
			if *foreign {
				collect = c.admin.CollectForeignBlobs
			}
			n, err := collect(ctx, *dryRun)
			if err == nil && c.asJSON() {
				return c.json(n)
			}
			if err == nil {
				done := "deleted"
				if *dryRun {
					done = "would delete"
				}
				c.printf("%s %d objects with %s; %d with %s stay\n", done, n.Blobs, display.Size(n.Bytes), n.KeptBlobs, display.Size(n.KeptBytes))
			}
			if err == nil && n.ForeignBlobs > 0 {
				c.printf("%d of these, with %s, belong to another store; if that has gone, add --foreign\n",
					n.ForeignBlobs, display.Size(n.ForeignBytes))
			}
			return err
		})
	}
	return cmd
}
