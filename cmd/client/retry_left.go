package main

import (
	"strings"

	"reparto/client"
	"reparto/gen/reason"
)

// maxContinued is how many IDs the command that continues a retry may have.
const maxContinued = 99

// noteDependents says what a retry has done with the tasks that were cancelled because of its own.
func (c *caller) noteDependents(d *client.Dependents, dry bool) {
	if d == nil {
		return
	}
	if d.Retried > 0 {
		c.notef("included: %s", count(int(d.Retried), "dependent", "dependents"))
	}
	command := "client retry --all --reason " + string(reason.DependencyFailed)
	if n := len(d.ContinueIDs); n > 0 && n <= maxContinued {
		command = "client retry --dependents -- " + clean(strings.Join(d.ContinueIDs, " "))
	}
	switch left := count(int(d.Left), "dependent", "dependents"); {
	case d.Incomplete:
		c.notef("not all dependents were searched, so some may stay cancelled; to continue: %s", command)
	case d.Left > 0 && dry:
		c.notef("would stay cancelled: %s", left)
	case d.Left > 0:
		c.notef("left cancelled: %s; to continue: %s", left, command)
	}
}
