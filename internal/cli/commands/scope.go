package commands

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"reparto/client/admin"
	"reparto/internal/cli"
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
	for _, note := range scopeNotes(of) {
		c.notef("%s", note)
	}
}

// scopeNotes returns a sentence for each way in which a view is incomplete.
func scopeNotes(of admin.Coverage) (notes []string) {
	add := func(format string, balancers []string) {
		if len(balancers) > 0 {
			notes = append(notes, fmt.Sprintf(format, nameList(balancers)))
		}
	}
	if of.CutOff {
		add("Balancer %s has lost the store: others may have continued the tasks that it still counts.", []string{of.Node})
	}
	if len(of.Unasked) > 0 {
		notes = append(notes, fmt.Sprintf("This is balancer %s alone; --cluster adds %s.", clean(of.Node), nameList(of.Unasked)))
	}
	add("The numbers of these balancers are missing, because they did not answer: %s.", of.Silent)
	add("The numbers of these balancers are missing, because they are too old for this view: %s.", of.Outdated)
	add("The numbers of these balancers are missing, because they share no store with this one: %s.", of.Linked)
	return notes
}

func nameList(names []string) string { return clean(strings.Join(names, ", ")) }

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
		c.notef("This does not reach the balancers that share no store with %s: repeat it at %s.", clean(of.Node), nameList(of.Linked))
	}
}

// drain drains a worker. It returns an error if a balancer of the shared store may still give it tasks.
func (c *caller) drain(ctx context.Context, id string) (admin.Coverage, error) {
	drained, err := c.admin.Drain(ctx, id)
	var lacks []string
	if silent := drained.Coverage.Silent; len(silent) > 0 {
		lacks = append(lacks, "no answer came from "+nameList(silent))
	}
	if outdated := drained.Coverage.Outdated; len(outdated) > 0 {
		lacks = append(lacks, "too old to be reached from here: "+nameList(outdated))
	}
	if len(lacks) > 0 {
		err = cli.Exit(cli.Failed, fmt.Errorf("drained at %s only; %s: drain it there too", nameList(drained.Nodes), strings.Join(lacks, "; ")))
	}
	return drained.Coverage, err
}

// withBalancer adds the column that --cluster needs to a table of workers.
func withBalancer(columns []column) []column {
	return slices.Insert(slices.Clone(columns), 1, column{head: "BALANCER", least: 8})
}
