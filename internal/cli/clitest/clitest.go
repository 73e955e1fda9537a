// Package clitest checks the flags of commands and their documentation. Only tests
// import it.
package clitest

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/cli"
)

var rewrite = flag.Bool("rewrite", false, "write the tables of flags in docs/reference")

// T has the methods of *testing.T that this package uses.
type T interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// NoTaskFlags fails if the command or a subcommand has a flag with a name that begins
// with task-. Its environment variable could be one of those that a worker sets for its
// commands, such as REPARTO_TASK_ID.
func NoTaskFlags(t T, c *cobra.Command) {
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
func Keys(t T, c *cobra.Command, reloadable []string) {
	t.Helper()
	program := c.Name()
	cli.NameAsInstalled(c)
	page, err := os.ReadFile(reference(t, "flags.md"))
	if err != nil {
		t.Fatal(err)
	}
	earlier, _, _ := strings.Cut(string(page), "\n## reparto-"+program+"\n")
	compare(t, "flags.md", program, withoutRepeats(cli.ConfigTable(c, reloadable), earlier))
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

// compare fails unless a page of docs/reference has the text between the marks of a program.
// With -rewrite it writes the text there instead.
func compare(t T, page, program, text string) {
	t.Helper()
	path := reference(t, page)
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	opening, closing := "<!-- keys:"+program+" -->\n", "<!-- /keys -->"
	before, rest, found := strings.Cut(string(raw), opening)
	was, after, closed := strings.Cut(rest, closing)
	if !found || !closed {
		t.Fatalf("%s has no %s … %s", path, strings.TrimSpace(opening), closing)
	}
	switch {
	case was == text:
	case *rewrite:
		if err := os.WriteFile(path, []byte(before+opening+text+closing+after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Fatalf("%s does not say what %s --help says; write it anew with: make flags", path, program)
	}
}

// reference returns the path of a page in docs/reference.
func reference(t T, page string) string {
	t.Helper()
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(filepath.Dir(string(goMod)), "docs", "reference", page)
}
