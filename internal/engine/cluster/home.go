package cluster

import (
	"context"
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/home"
)

// homeRequests carries the requests of a home.Router, which encodes them itself.
const homeRequests = topic[[]byte, []byte]("home")

// homePeers implements home.Peers.
type homePeers struct{ c *Cluster }

func (p homePeers) Ask(ctx context.Context, journal uint32, request []byte) ([]byte, error) {
	holder := p.c.holder(journal).Holder
	answer, err := homeRequests.ask(ctx, p.c, journal, request)
	if !errors.Is(ctx.Err(), context.Canceled) {
		p.c.silent.note(journal, holder, !errors.Is(err, errNoAnswer))
	}
	return answer, err
}

func (p homePeers) AskAll(ctx context.Context, request []byte) {
	homeRequests.askOthers(ctx, p.c, request) // one that does not answer reads the settings when it can
}

func (p homePeers) LastBeat() home.Beat {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	return home.Beat{Began: p.c.renewed, Own: p.c.own, Journals: p.c.journals}
}

// joinHomes makes b take tasks to the homes of their functions.
func (c *Cluster) joinHomes() {
	c.homes = home.New(c.local, homePeers{c}, home.Options{AnswerLimit: c.opt.AnswerLimit, Log: c.log})
	homeRequests.serve(c, c.homes.Handle)
}

func (c *Cluster) runHomes(ctx context.Context) error {
	c.homes.Run(ctx)
	return nil
}

// loadJournal passes the tasks of a journal to the dispatcher, which must know the homes in it.
func (c *Cluster) loadJournal(ctx context.Context, journal uint32) (tasks int, err error) {
	if err := c.homes.Read(ctx); err != nil {
		return 0, err
	}
	return c.local.Adopt(ctx, journal)
}

// Enqueue stores each task at the home of its function, if that has one.
func (b *Backend) Enqueue(ctx context.Context, batch []dispatch.Enqueuing) {
	b.c.homes.Enqueue(ctx, batch)
}

// RetryTask queues a task again at the home of its function, if that has one.
func (b *Backend) RetryTask(ctx context.Context, id string) (*task.Record, error) {
	return b.c.homes.RetryTask(ctx, id)
}

// CancelWaiting cancels a task at the balancer that holds it, unless it runs.
func (b *Backend) CancelWaiting(ctx context.Context, id string) (*task.Record, error) {
	return b.c.homes.CancelWaiting(ctx, id)
}

// SetFunctionLimits returns when all balancers that answer know the function's home.
func (b *Backend) SetFunctionLimits(ctx context.Context, name string, l task.FunctionLimits) error {
	return b.c.homes.SetFunctionLimits(ctx, name, l)
}
