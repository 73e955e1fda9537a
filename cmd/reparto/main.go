// Command reparto is the command line together with all servers but the worker. These share their largest libraries,
// so one file is a third of the size of five. It runs a server if its first argument or its own file name is that of
// the server: "reparto balancer" and "reparto-balancer" do the same.
package main

import (
	"context"
	"io"
	"os"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/cli/commands"
)

func main() {
	s, line := choose(os.Args)
	if s == nil {
		os.Exit(cli.Main(run))
	}
	os.Args = line // a server takes its name for messages from there
	s.main()
}

// run runs the command line.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := commands.New()
	listServers(root)
	return cli.Run(ctx, root, args, stdin, stdout, stderr)
}

// listServers adds the servers to the help and to the completions of root.
func listServers(root *cobra.Command) {
	const group = "run servers"
	root.AddGroup(&cobra.Group{ID: group, Title: "Commands to " + group + ":"})
	for _, s := range servers {
		root.AddCommand(&cobra.Command{
			Use: s.name, Short: s.summary, GroupID: group, DisableFlagParsing: true,
			// choose has taken each command line that begins with the server.
			RunE: func(c *cobra.Command, _ []string) error {
				return cli.Usagef("flags must follow the word %q: move it to the front", c.Name())
			},
		})
	}
}
