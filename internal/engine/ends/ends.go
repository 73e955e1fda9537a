// Package ends alerts the dormant relatives of tasks that have ended. It reads the marks that are stored with such
// outcomes, in pages, and deletes each once its tasks watch again; see task.End and balance.Dormancy. An alert can be
// repeated, and any balancer can handle any mark.
//
//	r := ends.NewRelay(options)
//	go r.Run(ctx)
//	r.Written(n)   // after each write with marks
//	r.Sweep()      // after an adoption
package ends

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/stall"
	"reparto/internal/wire/loop"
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
	// AlertPeer is Holder.Alert at the holder of a journal. It is nil unless the store is shared.
	AlertPeer func(ctx context.Context, journal uint32, ids []string) (missed []string, _ error)
	// Writer is task.End.Writer in the marks of this balancer.
	Writer string
	// ReadLimit bounds each call of the Store.
	ReadLimit time.Duration
	Stalls    *stall.Board
}

const (
	pageSize = 1000 // of marks, and of children
	// The pause between sweeps doubles from the first to the longest while marks remain.
	firstPause, longestPause = 50 * time.Millisecond, time.Second
	// strayPause is how often a balancer looks for the marks of others, which may have stopped without leaving a task.
	strayPause = 5 * time.Second
	// patience is how long marks may remain before that is a stall.
	patience = 5 * time.Second
)

// Relay has two loops, so that a balancer that is away delays no alert here. The first follows the new marks of this
// balancer, and alerts its tasks. The second sweeps what that has left, and what other processes have.
type Relay struct {
	opt     Options
	written chan struct{} // wakes follow
	left    chan struct{} // wakes sweep
	// next is the last argument of Written. Later marks may still be joined by some with lower names.
	next atomic.Uint64
	// followed is above the names of all marks that follow has had.
	followed atomic.Pointer[string]
	// strays says that the next sweep includes the marks of other processes.
	strays atomic.Bool
}

// NewRelay returns a Relay that begins with a sweep. Call Run.
func NewRelay(o Options) *Relay {
	r := &Relay{opt: o, written: make(chan struct{}, 1), left: make(chan struct{}, 1)}
	r.followed.Store(&o.Writer)
	r.Sweep()
	return r
}

// Written reports that the writes before this task.End.Write are over. It does not block.
func (r *Relay) Written(next uint64) {
	r.next.Store(next)
	loop.Wake(r.written)
}

// Sweep makes the Relay look at all marks soon. It does not block.
func (r *Relay) Sweep() {
	r.strays.Store(true)
	loop.Wake(r.left)
}

// Run handles marks until ctx ends.
func (r *Relay) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { r.follow(ctx) })
	r.sweep(ctx)
	loops.Wait()
}

func (r *Relay) follow(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.written:
		}
		end := task.End{Writer: r.opt.Writer, Write: r.next.Load(), ForChildren: true}.Name() // the least of that write
		names, err := r.readMarks(ctx, *r.followed.Load())
		if err != nil {
			r.Sweep() // which reports it
			loop.Sleep(ctx, longestPause)
			loop.Wake(r.written)
			continue
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name >= end })
		if len(names) == 0 {
			continue
		}
		here := &delivery{Options: r.opt}
		here.AlertPeer = nil
		remain := here.handle(ctx, names)
		r.followed.Store(new(after(names)))
		if remain {
			loop.Wake(r.left)
		}
		if len(names) == pageSize {
			loop.Wake(r.written)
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
			r.strays.Store(true)
		case <-r.left:
		}
		all := &delivery{Options: r.opt}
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
	strays, followed, from := r.strays.Swap(false), *r.followed.Load(), r.opt.Writer
	if strays {
		from = ""
	}
	skipped := func(name string) bool {
		if r.isOwn(name) {
			return name >= followed
		}
		return !strays
	}
	for more := true; more; {
		names, err := r.readMarks(ctx, from)
		if err != nil {
			d.err = err
			return true
		}
		if len(names) == 0 {
			break
		}
		from = after(names)
		more = len(names) == pageSize && (strays || from < followed)
		if d.handle(ctx, slices.DeleteFunc(names, skipped)) {
			remain = true
		}
	}
	return remain
}

func (r *Relay) report(err error) {
	if err == nil {
		r.opt.Stalls.Set(stall.Relatives)
		return
	}
	r.opt.Stalls.Set(stall.Relatives, stall.Stall{
		Problem:  "parents, children or clean-ups can't learn that their relatives have ended: " + err.Error(),
		Remedy:   "repair the store, or start the balancer that is missing; this one tries again by itself",
		Patience: patience,
	})
}

func (r *Relay) isOwn(name string) bool { return strings.HasPrefix(name, r.opt.Writer) }

// after returns the least name that follows a page.
func after(page []string) string { return page[len(page)-1] + "\x00" }

func (r *Relay) readMarks(ctx context.Context, from string) (names []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, r.opt.ReadLimit)
	defer cancel()
	page, err := r.opt.Store.ReadSettings(ctx, task.SettingRange{Kind: task.EndMark, From: from, Limit: pageSize})
	for i := range page {
		names = append(names, page[i].Name)
	}
	return names, err
}
