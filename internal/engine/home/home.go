// Package home makes the limits of a function hold for all balancers that share a store. One
// journal, the function's home, has all its tasks, so the dispatcher that holds the journal
// applies the limits from its memory. The Router claims homes, and takes tasks there.
//
//	r := home.New(dispatcher, peers, home.Options{})
//	go r.Run(ctx)
//	r.Enqueue(ctx, batch)                 // in place of the dispatcher's
//	answer, err := r.Handle(ctx, request) // for what peers.Ask sends at another balancer
package home

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// Peers are the other balancers of the store. They pass each request to Router.Handle, at least
// once.
type Peers interface {
	// Ask returns the answer of the balancer that holds a journal. After an error, the request may
	// still be handled.
	Ask(ctx context.Context, journal uint32, request []byte) ([]byte, error)
	// AskAll returns when all other balancers have handled a request, or have had the time for it.
	AskAll(ctx context.Context, request []byte)
	// LastBeat describes the journals of the store.
	LastBeat() Beat
}

// Beat is what a balancer saw when it renewed its journals. It is zero before the first time.
type Beat struct {
	Began    time.Time
	Own      uint32 // the journal for this balancer's new tasks
	Journals []task.JournalInfo
}

// Options configure a Router. Both fields are required.
type Options struct {
	// AnswerLimit is how long a call waits for the home of its task.
	AnswerLimit time.Duration
	Log         *slog.Logger
}

// Router takes tasks to their homes. All methods may be called concurrently.
type Router struct {
	local   *dispatch.Dispatcher
	peers   Peers
	opt     Options
	parcels parcels
	stale   atomic.Bool   // the homes must be read again
	ready   chan struct{} // wakes Run

	reading lock                 // held by Read, so that no older result replaces a newer one
	tending lock                 // held by tend; guards missing
	missing map[uint32]time.Time // since when a journal that is a home has not been in the beats
}

// New returns the Router of a dispatcher. Call Run.
func New(d *dispatch.Dispatcher, p Peers, o Options) *Router {
	return &Router{
		local: d, peers: p, opt: o, ready: make(chan struct{}, 1), reading: make(lock, 1), tending: make(lock, 1),
		parcels: parcels{queues: map[uint32][]*parcel{}, ready: make(chan struct{}, 1)},
	}
}

// Run claims and deletes homes as the limits require, and sends tasks to other balancers. It
// returns when ctx has ended.
func (r *Router) Run(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() { r.runSenders(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.ready:
		case <-r.local.HomesChanged():
		}
		if err := r.tend(ctx); err != nil && ctx.Err() == nil {
			r.opt.Log.Debug("the homes of functions are brought up to date after the next beat", "error", err)
		}
	}
}

// Beaten reports that the result of Peers.LastBeat has changed. It does not block.
func (r *Router) Beaten() { loop.Wake(r.ready) }

// Changed reports that another balancer may have changed a home. It does not block.
func (r *Router) Changed() {
	r.stale.Store(true)
	loop.Wake(r.ready)
}

// readPage is how many homes are read at a time.
const readPage = 1000

// Read passes the homes in the store to the dispatcher. Call it before the dispatcher adopts a
// journal, which may have become a home just before its balancer died.
func (r *Router) Read(ctx context.Context) error {
	if err := r.reading.lock(ctx); err != nil {
		return err
	}
	defer r.reading.unlock()
	r.stale.Store(false)
	var all []task.Setting
	for from := ""; ; from = all[len(all)-1].Name + "\x00" {
		page, err := r.local.ReadSettings(ctx, task.SettingRange{Kind: task.Home, From: from, Limit: readPage})
		if err != nil {
			r.stale.Store(true)
			return err
		}
		if all = append(all, page...); len(page) < readPage {
			r.local.SetHomes(task.Homes(all))
			return nil
		}
	}
}

// SetFunctionLimits is like the dispatcher's. If the function has or needs a home, it also waits
// for the other balancers, so that none of them accepts a later task under the old limits.
func (r *Router) SetFunctionLimits(ctx context.Context, name string, l task.FunctionLimits) error {
	_, had := r.local.Homes()[name]
	if err := r.local.SetFunctionLimits(ctx, name, l); err != nil || !had && !l.ClusterWide() {
		return err
	}
	refresh, err := encode(request{Refresh: true})
	if err != nil {
		return err
	}
	r.peers.AskAll(ctx, refresh)
	r.Changed()
	_ = r.tend(ctx) // Run tries again, and tasks wait for it
	return nil
}

// refresh applies the stored limits and homes.
func (r *Router) refresh(ctx context.Context) error {
	return errors.Join(r.local.RefreshSettings(ctx), r.Read(ctx), r.tend(ctx))
}

// lock is a mutex that is held during calls of the store, so a wait for it must be able to end.
type lock chan struct{}

func (l lock) lock(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l lock) unlock() { <-l }
