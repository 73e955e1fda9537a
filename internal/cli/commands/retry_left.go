package commands

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/text/shell"
)

// maxContinued is how many IDs the command that continues a retry may have. More go into a file.
const maxContinued = 99

// noteDependents says what a retry has done with the tasks that were cancelled because of its own.
func (c *caller) noteDependents(flags *pflag.FlagSet, d *client.Dependents, dry bool) {
	if d == nil {
		return
	}
	if d.Retried > 0 {
		c.notef("included: %s", display.Count(int(d.Retried), "dependent", "dependents"))
	}
	left := display.Count(int(d.Left), "dependent", "dependents")
	if included, _ := flags.GetBool("dependents"); included {
		left += " that would run after newer tasks of their keys, need a task that was cancelled by hand or deleted, or are not yours to retry"
	}
	switch {
	case dry && d.Incomplete:
		c.notef("not all dependents were searched")
	case dry && d.Left > 0:
		c.notef("would stay cancelled: %s", left)
	case d.Incomplete:
		c.notef("not all dependents were searched, so some may stay cancelled; to continue: %s", c.continuation(flags, d.ContinueIDs))
	case d.Left > 0:
		c.notef("left cancelled: %s; to continue: %s", left, c.continuation(flags, d.ContinueIDs))
	}
}

// continuation returns the command that retries these tasks with their dependents.
func (c *caller) continuation(flags *pflag.FlagSet, ids []string) string {
	command := "reparto retry --dependents "
	if flags.Changed("balancer") && cli.SetByVariable(flags, "balancer") == "" {
		command += "--balancer " + shell.Word(c.balancer.Target) + " "
	}
	if len(ids) > maxContinued {
		if name, err := saveIDs(ids); err == nil {
			return command + "- < " + shell.Word(name)
		}
	}
	return command + "-- " + display.Clean(strings.Join(ids, " "))
}

// saveIDs writes IDs to a new temporary file, and returns its name.
func saveIDs(ids []string) (string, error) {
	f, err := os.CreateTemp("", "reparto-retry-*.txt")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(strings.Join(ids, "\n") + "\n")
	return f.Name(), errors.Join(err, f.Close())
}
