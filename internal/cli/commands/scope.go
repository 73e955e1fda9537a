package commands

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// addClusterFlag adds the flag that makes a view speak for all balancers.
func (v *view) addClusterFlag(f *pflag.FlagSet, usage string) {
	f.BoolVar(&v.cluster, "cluster", false, usage)
	cli.PreferVariable(f, "cluster", "REPARTO_WHOLE_CLUSTER")
}

// scoped returns a view of the balancers that --cluster selects.
func (c *caller) scoped() admin.View {
	if c.cluster {
		return c.admin.ClusterView()
	}
	return c.admin.BalancerView()
}

// noteScope prints which balancers a view lacks. Beside JSON, it does so only with --cluster.
func (c *caller) noteScope(of admin.Coverage) {
	if c.asJSON() && !c.cluster {
		return
	}
	for _, note := range display.ScopeNotes(of) {
		c.notef("%s", note)
	}
}

// noteUnshared prints which balancers a stored setting does not reach. It prints nothing if it can't
// find out, since the change itself has succeeded.
func (c *caller) noteUnshared(ctx context.Context) {
	if c.asJSON() {
		return
	}
	v := c.admin.BalancerView()
	if _, err := v.Server(ctx); err == nil {
		c.noteLinked(v.Coverage())
	}
}

func (c *caller) noteLinked(of admin.Coverage) {
	if len(of.Linked) > 0 {
		c.notef("This does not reach the balancers that share no store with %s: repeat it at %s.", display.Clean(of.Node), display.NameList(of.Linked))
	}
}

// drain drains a worker. It returns an error if a balancer of the shared store may still give it tasks.
func (c *caller) drain(ctx context.Context, id string) (admin.Coverage, error) {
	drained, err := c.admin.Drain(ctx, id)
	var lacks []string
	if silent := drained.Coverage.Silent; len(silent) > 0 {
		lacks = append(lacks, "no answer came from "+display.NameList(silent))
	}
	if outdated := drained.Coverage.Outdated; len(outdated) > 0 {
		lacks = append(lacks, "too old to be reached from here: "+display.NameList(outdated))
	}
	if len(lacks) > 0 {
		err = cli.Exit(cli.Failed, fmt.Errorf("drained at %s only; %s: drain it there too", display.NameList(drained.Nodes), strings.Join(lacks, "; ")))
	}
	return drained.Coverage, err
}
