// Package commands has the commands of the program reparto, which submit tasks and operate a balancer.
package commands

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
)

// Run runs a command line, and returns its exit code.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, New(), args, stdin, stdout, stderr)
}

// New returns the root command.
func New() *cobra.Command {
	c := &cobra.Command{
		Use:   "client",
		Short: "Submit tasks to a balancer, and operate it",
		Example: `  client submit sum 1,2,3,4,5
  client wait $(client enqueue sum 1,2,3,4,5)
  client submit --help`,
	}
	group := func(purpose string, commands ...*cobra.Command) {
		c.AddGroup(&cobra.Group{ID: purpose, Title: "Commands to " + purpose + ":"})
		for _, sub := range commands {
			sub.GroupID = purpose
		}
		c.AddCommand(commands...)
	}
	group("run tasks", newSubmit(), newRun(), newEnqueue(), newWait(), newSchedule())
	group("inspect tasks", newGet(), newList(), newTree(), newExplain(), newOutput(), newWatch())
	group("change tasks", newAnswer(), newSend(), newCancel(), newRetry(), newRunNow(), newReschedule(), newDelete())
	group("operate balancers", newHealth(), newTop(), newWorkers(), newFunctions(), newNodes(), newPause(), newResume(), newDrain())
	group("manage tokens and storage", newToken(), newStore(), newBlobs())
	group("move from the text protocol", newLegacy(), newCompare())
	group("get help", newDoctor())
	c.SetHelpCommandGroupID("get help")
	return c
}
