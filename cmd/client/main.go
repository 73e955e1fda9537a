// Command client submits tasks and operates a balancer from the command line.
package main

import (
	"context"
	"io"
	"os"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
)

func main() { os.Exit(cli.Main(run)) }

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
}

func newCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "client",
		Short: "Submit tasks to a balancer, and operate it",
		Example: `  client submit sum 1,2,3,4,5
  client wait $(client enqueue sum 1,2,3,4,5)
  client submit --help`,
	}
	c.AddCommand(newSubmit(), newRun(), newEnqueue(), newWait(), newOutput(), newWatch(), newGet(), newList(), newCancel(), newRetry(), newDelete(), newExplain(), newSchedule(),
		newHealth(), newTop(), newWorkers(), newFunctions(), newNodes(), newPause(), newResume(), newDrain(), newLegacy(), newCompare(), newDoctor(), newToken(), newStore(), newBlobs())
	return c
}
