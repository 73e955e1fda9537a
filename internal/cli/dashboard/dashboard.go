// Package dashboard draws the functions and workers of a balancer: the live view of "reparto top", and its rows.
package dashboard

import (
	"context"
	"io"
	"time"

	tea "charm.land/bubbletea/v2"

	"reparto/client/admin"
)

// Picture is the state of a balancer at one moment.
type Picture struct {
	At        time.Time
	Server    admin.Server
	Functions []admin.Function
	Workers   []admin.Worker
	Cluster   bool
	Coverage  admin.Coverage
}

const LatencyLong = `DISPATCH and RUN are p50/p99 of the last minute: from when a task could run
until a worker had it, and from then until its outcome.`

const Keys = `  tab       the other table          p  pause or resume the selected function
  up, down  select a row             d  drain the selected worker
  s, r      sort column, direction   ?  this help
  /         filter by name           q  quit`

// LiveView is a view that fills a terminal. It reaches the balancer only through Look and Act.
type LiveView struct {
	Target   string // the balancer's address, for the header
	Interval time.Duration
	Cluster  bool
	Look     func() (*Picture, error)
	Act      func(Action) (notice string, err error)
}

// Show blocks until the user quits or ctx ends.
func (v LiveView) Show(ctx context.Context, in io.Reader, out io.Writer) error {
	t := newTopModel(v.Target, v.Interval)
	t.look, t.act = v.Look, v.Act
	if v.Cluster {
		t.sides[1].setColumns(WithBalancer(WorkerColumns))
	}
	program := tea.NewProgram(t, tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out), tea.WithoutSignalHandler())
	_, err := program.Run()
	return err
}
