package commands

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/client/admin"
)

// picture is the state of a balancer at one moment.
type picture struct {
	at        time.Time
	server    admin.Server
	functions []admin.Function
	workers   []admin.Worker
	cluster   bool
	coverage  admin.Coverage
}

// mostShown is the most functions, and the most workers, to request.
const mostShown = 10_000

// look requests the state of the balancer.
func (c *caller) look(ctx context.Context) (*picture, error) {
	v := c.scoped()
	server, err := v.Server(ctx)
	if err != nil {
		return nil, err
	}
	p := &picture{at: time.Now(), server: server, cluster: c.cluster}
	if p.functions, err = first(v.Functions(ctx), mostShown); err != nil {
		return nil, err
	}
	p.workers, err = first(v.Workers(ctx, ""), mostShown)
	p.coverage = v.Coverage()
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

const latencyLong = `DISPATCH and RUN are p50/p99 of the last minute: from when a task could run
until a worker had it, and from then until its outcome.`

const topKeys = `  tab       the other table          p  pause or resume the selected function
  up, down  select a row             d  drain the selected worker
  s, r      sort column, direction   ?  this help
  /         filter by name           q  quit`

const topLong = `top is a live view of a balancer, or with --cluster of all that share its store:
functions with their queues and rates, and workers with their slots. A wider
terminal shows more columns. Keys:

` + topKeys + `

` + latencyLong + `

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
			if c.watch && isTerminal(c.out.w) {
				return c.live(ctx, cmd.InOrStdin())
			}
			var before *picture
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
	t := liveView{target: c.balancer.Target, interval: c.interval, cluster: c.cluster}
	patience := 5 * time.Second
	if c.cluster {
		patience *= 4 // each call may wait for a balancer that hangs
	}
	t.look = func() (*picture, error) {
		soon, cancel := context.WithTimeout(ctx, max(patience, c.interval))
		defer cancel()
		return c.look(soon)
	}
	t.act = func(a action) (string, error) {
		soon, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return c.act(soon, a)
	}
	err := t.show(ctx, in, c.out.w)
	if ctx.Err() != nil {
		return nil // caller.with handles the end of ctx
	}
	return err
}

// act carries out an action that the user chose in the view.
func (c *caller) act(ctx context.Context, a action) (string, error) {
	var err error
	switch a.verb {
	case "pause":
		_, err = c.admin.Pause(ctx, a.name)
	case "resume":
		_, err = c.admin.Resume(ctx, a.name)
	case "drain":
		_, err = c.drain(ctx, a.name)
	}
	return fmt.Sprintf("asked to %s %s", a.verb, clean(a.name)), err
}

func (c *caller) printView(p, before *picture) error {
	defer c.noteScope(p.coverage)
	if c.asJSON() {
		err := c.json(p.server)
		for _, f := range p.functions {
			err = cmp.Or(err, c.json(f))
		}
		for _, w := range p.workers {
			err = cmp.Or(err, c.json(w))
		}
		return err
	}
	for _, line := range headlines(p) {
		c.printf("%s\n", line)
	}
	c.printf("\n")
	if err := c.table(functionColumns, texts(functionRows(p))); err != nil {
		return err
	}
	c.printf("\n")
	columns := workerColumns
	if p.cluster {
		columns = withBalancer(columns)
	}
	if err := c.table(columns, texts(workerRows(p, before))); err != nil {
		return err
	}
	if len(p.functions) == mostShown || len(p.workers) == mostShown {
		c.notef("only the first %d functions and workers are shown: '%s functions' and '%s workers' list all", mostShown, c.program, c.program)
	}
	return nil
}

// liveView is a view that fills a terminal. It reaches the balancer only through Look and Act.
type liveView struct {
	target   string // the balancer's address, for the header
	interval time.Duration
	cluster  bool
	look     func() (*picture, error)
	act      func(action) (notice string, err error)
}

// show blocks until the user quits or ctx ends.
func (v liveView) show(ctx context.Context, in io.Reader, out io.Writer) error {
	t := newTopModel(v.target, v.interval)
	t.look, t.act = v.look, v.act
	if v.cluster {
		t.sides[1].setColumns(withBalancer(workerColumns))
	}
	program := tea.NewProgram(t, tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out), tea.WithoutSignalHandler())
	_, err := program.Run()
	return err
}
