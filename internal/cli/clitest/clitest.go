// Package clitest checks the flags of commands and their documentation. Only tests
// import it.
package clitest

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/text/pagetest"
)

// NoTaskFlags fails if the command or a subcommand has a flag with a name that begins
// with task-. Its environment variable could be one of those that a worker sets for its
// commands, such as REPARTO_TASK_ID.
func NoTaskFlags(t pagetest.T, c *cobra.Command) {
	t.Helper()
	for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Name == "task" || strings.HasPrefix(f.Name, "task-") {
				t.Fatalf("%s has a flag --%s; names that begin with task are for the environment of --exec", c.CommandPath(), f.Name)
			}
		})
	}
	for _, sub := range c.Commands() {
		NoTaskFlags(t, sub)
	}
}

// Keys compares the table of a command's keys in docs/reference/flags.md with the
// command. With -rewrite it writes the table instead.
func Keys(t pagetest.T, c *cobra.Command, reloadable []string) {
	t.Helper()
	const page = "docs/reference/flags.md"
	program := c.Name()
	cli.NameAsInstalled(c)
	earlier, _, _ := strings.Cut(pagetest.Read(t, page), "\n## reparto-"+program+"\n")
	pagetest.Compare(t, page, "keys:"+program, withoutRepeats(cli.ConfigTable(c, reloadable), earlier))
}

// withoutRepeats takes the rows that an earlier section of the page has out of a table, and names their keys below it.
func withoutRepeats(table, earlier string) string {
	for _, section := range strings.Split(earlier, "\n## ") {
		var keys []string
		for row := range strings.Lines(section) {
			if strings.HasPrefix(row, "| `") && strings.Contains(table, "\n"+row) {
				table = strings.Replace(table, "\n"+row, "\n", 1)
				keys = append(keys, strings.Fields(row)[1])
			}
		}
		if len(keys) > 0 {
			program, _, _ := strings.Cut(section, "\n")
			table += "\nAs in [" + program + "](#" + program + "): " + strings.Join(keys, ", ") + ".\n"
		}
	}
	return table
}
