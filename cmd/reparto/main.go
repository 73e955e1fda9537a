// Command reparto is the command line together with all servers but the worker. These share their largest libraries,
// so one file is a third of the size of five. It runs a server if its first argument or its own file name is that of
// the server: "reparto balancer" and "reparto-balancer" do the same.
package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/cli/commands"
)

func main() {
	s, line := choose(os.Args)
	if s == nil {
		os.Args[0] = commandLineName(os.Args[0])
		os.Exit(cli.Main(run))
	}
	os.Args = line // a program takes its name for messages from there
	s.main()
}

// commandLineName returns the name that the command line has in its help and messages. That is "reparto" also for a
// file with a name of the user's own. Only the image has the command "client".
func commandLineName(path string) string {
	name := filepath.Base(path)
	if name == "client" || strings.HasPrefix(name, "reparto") {
		return path
	}
	return "reparto"
}

// run runs the command line.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := commands.New()
	if len(args) == 0 || args[0] != "man" { // each server writes its own manual page
		listServers(root)
	}
	root.AddCommand(refusal("worker", "the worker is a program of its own: run reparto-worker"))
	return cli.Run(ctx, root, args, stdin, stdout, stderr)
}

// listServers adds the servers to the help and to the completions of root.
func listServers(root *cobra.Command) {
	const group = "run servers"
	root.AddGroup(&cobra.Group{ID: group, Title: "Commands to " + group + " (the worker is reparto-worker):"})
	for _, s := range servers {
		// choose has taken each command line that begins with the server.
		c := refusal(s.name, "put "+s.name+" first, and its flags after it")
		c.Short, c.GroupID, c.Hidden = s.summary, group, false
		root.AddCommand(c)
	}
}

// refusal returns a hidden command that only fails with some advice.
func refusal(name, advice string) *cobra.Command {
	return &cobra.Command{
		Use: name, Hidden: true, DisableFlagParsing: true,
		RunE: func(c *cobra.Command, _ []string) error {
			c.PrintErrf("%s: %s\n", c.Root().Name(), advice)
			return cli.Exit(cli.Usage, nil)
		},
	}
}
