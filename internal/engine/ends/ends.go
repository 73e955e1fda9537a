// Package ends alerts the dormant relatives of tasks that have ended. It reads the marks that are stored with such
// outcomes, in pages, and deletes each once its tasks watch again; see task.End and balance.Dormancy. An alert can be
// repeated, and any balancer can handle any mark.
//
//	r := ends.NewRelay(options)
//	go r.Run(ctx)
//	r.Written(b)   // after each write with marks
//	r.Sweep()      // after an adoption
package ends

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// Store is described in dispatch.Store.
type Store interface {
	ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error)
	GetMany(ctx context.Context, ids []string) ([]task.Record, error)
	List(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
}

// Holder is the balancer. Its methods return once their effects are on disk.
type Holder interface {
	// Alert alerts those of the tasks that this balancer holds, and returns the others.
	Alert(ctx context.Context, ids []string) (missed []string, _ error)
	// DeleteMarks deletes the marks of these names.
	DeleteMarks(ctx context.Context, names []string) error
}

// Options are those of a Relay.
type Options struct {
	Store  Store
	Holder Holder
	// AlertPeer is Holder.Alert at the holder of a node journal. It is nil unless the store is shared.
	AlertPeer func(ctx context.Context, journal uint32, ids []string) (missed []string, _ error)
	// Writer is task.End.Writer in the marks of this balancer.
	Writer string
	// ReadLimit bounds each call of the Store.
	ReadLimit time.Duration
	Problems  *problem.Board
}

const (
	pageSize = 1000 // of marks, and of children
	// roundSize is about how many tasks the queues alert together before each has its next turn.
	roundSize = 500
	// The pause between sweeps doubles from the first to the longest while marks remain.
	firstPause, longestPause = 50 * time.Millisecond, time.Second
	// strayPause is how often a balancer looks for the marks of others, which may have stopped without leaving a task.
	strayPause = 5 * time.Second
)

// Relay has three loops, so that a balancer that is away delays no alert here. The first follows the new marks of this
// balancer, and alerts its tasks. The second takes the rest to the other balancers. The third sweeps what these have
// left, and what other processes have.
type Relay struct {
	opt             Options
	size            *portion.Size // the marks or tasks of one call of the Store
	fresh, forPeers *queues
	left            chan struct{} // wakes sweep
}

// NewRelay returns a Relay that begins with a sweep. Call Run.
func NewRelay(o Options) *Relay {
	r := &Relay{opt: o, fresh: newQueues(), forPeers: newQueues(), left: make(chan struct{}, 1)}
	r.size = portion.NewSize(portion.LeastRows, 2*pageSize, o.ReadLimit) // the tasks to alert may exceed a page
	r.Sweep()
	return r
}

// Batch stands for the marks of this balancer with one task.End.Queue and task.End.Write.
type Batch struct {
	Queue uint32
	Write uint64
}

// Written reports that the write of some marks is over. It does not block.
func (r *Relay) Written(b Batch) {
	leastName := func(write uint64) string {
		return task.End{Writer: r.opt.Writer, Queue: b.Queue, Write: write, ForChildren: true}.Name()
	}
	r.fresh.add(markRange{queue: b.Queue, from: leastName(b.Write), before: leastName(b.Write + 1)})
}

// Sweep makes the Relay look at all marks soon. It does not block.
func (r *Relay) Sweep() { loop.Wake(r.left) }

// Run handles marks until ctx ends.
func (r *Relay) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { r.follow(ctx) })
	loops.Go(func() { r.alertPeers(ctx) })
	r.sweep(ctx)
	loops.Wait()
}

func (r *Relay) follow(ctx context.Context) {
	for r.fresh.await(ctx) {
		here := newDelivery(r.opt, r.size)
		here.AlertPeer = nil
		for _, left := range here.round(ctx, r.fresh) {
			r.forPeers.add(left)
		}
	}
}

func (r *Relay) alertPeers(ctx context.Context) {
	for r.forPeers.await(ctx) {
		d := newDelivery(r.opt, r.size)
		left := d.round(ctx, r.forPeers)
		if d.err != nil { // each further round could wait for the same balancer, and a sweep does so only once
			r.forPeers.clear()
		}
		if d.err != nil || len(left) > 0 {
			r.Sweep()
		}
	}
}

func (r *Relay) sweep(ctx context.Context) {
	var ticks <-chan time.Time
	if r.opt.AlertPeer != nil {
		ticks = time.Tick(strayPause)
	}
	for pause := firstPause; ; loop.Sleep(ctx, pause) {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-r.left:
		}
		all := newDelivery(r.opt, r.size)
		if r.sweepOnce(ctx, all) {
			pause = min(2*pause, longestPause)
			r.Sweep()
		} else {
			pause = firstPause
		}
		r.report(all.err)
	}
}

// sweepOnce reports whether marks remain.
func (r *Relay) sweepOnce(ctx context.Context, d *delivery) (remain bool) {
	queued := func(name string) bool { return r.fresh.has(name) || r.forPeers.has(name) }
	for from, more := "", true; more; {
		limit := min(r.size.Get(), pageSize)
		names, ok := d.readMarks(ctx, from, limit)
		if len(names) == 0 {
			return remain || !ok
		}
		from, more = after(names), len(names) == limit
		d.add(ctx, slices.DeleteFunc(names, queued), math.MaxInt)
		if len(d.finish(ctx)) > 0 {
			remain = true
		}
	}
	return remain
}

func (r *Relay) report(err error) {
	if err == nil {
		r.opt.Problems.Set(problem.Relatives)
		return
	}
	r.opt.Problems.Set(problem.Relatives, problem.Fact{Details: problem.Details("error", err)})
}
