package commands

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli/dashboard"
	"reparto/internal/cli/display"
)

// mostShown is the most functions, and the most workers, to request.
const mostShown = 10_000

// look requests the state of the balancer.
func (c *caller) look(ctx context.Context) (*dashboard.Picture, error) {
	v := c.scoped()
	server, err := v.Server(ctx)
	if err != nil {
		return nil, err
	}
	p := &dashboard.Picture{At: time.Now(), Server: server, Cluster: c.cluster}
	if p.Functions, err = first(v.Functions(ctx), mostShown); err != nil {
		return nil, err
	}
	p.Workers, err = first(v.Workers(ctx, ""), mostShown)
	p.Coverage = v.Coverage()
	return p, err
}

// first collects at most this many entries of a list.
func first[T any](list iter.Seq2[T, error], most int) (all []T, err error) {
	for x, err := range list {
		if err != nil {
			return nil, err
		}
		if all = append(all, x); len(all) == most {
			break
		}
	}
	return all, nil
}

const topLong = `top is a live view of a balancer, or with --cluster of all that share its store:
functions with their queues and rates, and workers with their slots. A wider
terminal shows more columns. Keys:

` + dashboard.Keys + `

` + dashboard.LatencyLong + `

With --once, or if standard output is not a terminal, top prints plain tables.`

func newTop() *cobra.Command {
	c := &caller{}
	var once bool
	cmd := &cobra.Command{
		Use: "top [flags]", Short: "Watch functions, queues, rates and workers", Long: topLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().DurationVar(&c.interval, "interval", time.Second, "the time between two views, at least 100ms")
	cmd.Flags().BoolVar(&once, "once", false, "print one view and exit")
	c.addWideFlag(cmd.Flags())
	c.addClusterFlag(cmd.Flags(), "show all balancers that share the store")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c.watch = !once && !c.asJSON()
		return c.with(cmd, func(ctx context.Context) error {
			if c.watch && display.IsTerminal(c.out.w) {
				return c.live(ctx, cmd.InOrStdin())
			}
			var before *dashboard.Picture
			return c.repeat(ctx, func(ctx context.Context) error {
				p, err := c.look(ctx)
				if err == nil {
					err = c.printView(p, before)
				}
				before = p
				return err
			})
		})
	}
	return cmd
}

// live shows the live view until the user quits or ctx ends.
func (c *caller) live(ctx context.Context, in io.Reader) error {
	// Don't retry a failed request: the next one follows soon.
	c.use(client.WithConnectTimeout(time.Millisecond))
	t := dashboard.LiveView{Target: c.balancer.Target, Interval: c.interval, Cluster: c.cluster}
	patience := 5 * time.Second
	if c.cluster {
		patience *= 4 // each call may wait for a balancer that hangs
	}
	t.Look = func() (*dashboard.Picture, error) {
		soon, cancel := context.WithTimeout(ctx, max(patience, c.interval))
		defer cancel()
		return c.look(soon)
	}
	t.Act = func(a dashboard.Action) (string, error) {
		soon, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return c.act(soon, a)
	}
	err := t.Show(ctx, in, c.out.w)
	if ctx.Err() != nil {
		return nil // caller.with handles the end of ctx
	}
	return err
}

// act carries out an action that the user chose in the view.
func (c *caller) act(ctx context.Context, a dashboard.Action) (string, error) {
	var err error
	switch a.Verb {
	case "pause":
		_, err = c.admin.Pause(ctx, a.Name)
	case "resume":
		_, err = c.admin.Resume(ctx, a.Name)
	case "drain":
		_, err = c.drain(ctx, a.Name)
	}
	return fmt.Sprintf("asked to %s %s", a.Verb, display.Clean(a.Name)), err
}

func (c *caller) printView(p, before *dashboard.Picture) error {
	defer c.noteScope(p.Coverage)
	if c.asJSON() {
		err := c.json(p.Server)
		for _, f := range p.Functions {
			err = cmp.Or(err, c.json(f))
		}
		for _, w := range p.Workers {
			err = cmp.Or(err, c.json(w))
		}
		return err
	}
	for _, line := range dashboard.Headlines(p) {
		c.printf("%s\n", line)
	}
	c.printf("\n")
	if err := c.table(dashboard.FunctionColumns, dashboard.Texts(dashboard.FunctionRows(p))); err != nil {
		return err
	}
	c.printf("\n")
	columns := dashboard.WorkerColumns
	if p.Cluster {
		columns = dashboard.WithBalancer(columns)
	}
	if err := c.table(columns, dashboard.Texts(dashboard.WorkerRows(p, before))); err != nil {
		return err
	}
	if len(p.Functions) == mostShown || len(p.Workers) == mostShown {
		c.notef("only the first %d functions and workers are shown: '%s functions' and '%s workers' list all", mostShown, c.program, c.program)
	}
	return nil
}
