// Package home makes the limits of a function hold for all balancers that share a store. One
// node journal, the function's home, has all its tasks, so the dispatcher that holds the journal
// applies the limits from its memory. The Router claims homes, and takes tasks there.
//
//	r := home.New(dispatcher, box, home.Options{…})
//	go r.Run(ctx)
//	r.Enqueue(ctx, batch) // in place of the dispatcher's
//
// The api reaches it through cluster.Backend, which embeds the Router, as the Router embeds the
// dispatcher. At the home, the tasks arrive in enqueueForPeer.
//
// The dispatcher has only what must happen under its lock: it refuses a task whose home it does not
// hold (dispatch.ErrNotHome).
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
	"reparto/internal/engine/mail"
	"reparto/internal/wire/loop"
)

// Beat is what a balancer saw when it renewed its journals. It is zero before the first time.
type Beat struct {
	Began     time.Time
	Own       uint32 // the journal for this balancer's new tasks
	Journals  []task.JournalInfo
	Unrenewed []uint32 // the journals whose holders have missed several beats
}

// Options configure a Router. All fields are required.
type Options struct {
	// BeatInterval is the time between two beats.
	BeatInterval time.Duration
	// BeatSoon asks for a beat before its time. It must not block.
	BeatSoon func()
	Log      *slog.Logger
}

// Router is a Dispatcher that takes tasks to their homes. All methods may be called concurrently.
type Router struct {
	*dispatch.Dispatcher
	box     *mail.Box
	beat    atomic.Pointer[Beat]
	silent  silentHomes
	opt     Options
	parcels parcels
	stale   atomic.Bool   // the homes must be read again
	ready   chan struct{} // wakes Run

	reading lock                 // held by read, so that no older result replaces a newer one
	tending lock                 // held by tend; guards missing
	missing map[uint32]time.Time // since when a journal that is a home has not been in the beats
}

// New returns the Router of a dispatcher, which answers the requests in box. Call Run.
func New(d *dispatch.Dispatcher, box *mail.Box, o Options) *Router {
	r := &Router{
		Dispatcher: d, box: box, opt: o, ready: make(chan struct{}, 1), reading: make(lock, 1), tending: make(lock, 1),
		parcels: parcels{queues: map[uint32][]*parcel{}, ready: make(chan struct{}, 1)},
	}
	r.beat.Store(&Beat{})
	requests.Serve(box, r.handle)
	return r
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
		case <-r.HomesChanged():
		}
		if err := r.tend(ctx); err != nil && ctx.Err() == nil {
			r.opt.Log.Debug("the homes of functions are brought up to date after the next beat", "error", err)
		}
	}
}

// Beaten passes on the result of each beat. It does not block.
func (r *Router) Beaten(b Beat) {
	r.beat.Store(&b)
	loop.Wake(r.ready)
	r.reportStalls()
}

// Changed reports that another balancer may have changed a home. It does not block.
func (r *Router) Changed() {
	r.stale.Store(true)
	loop.Wake(r.ready)
}

// Adopt is like the dispatcher's, but reads the homes first: the journal may have become one just
// before its balancer died.
func (r *Router) Adopt(ctx context.Context, journal uint32) (tasks int, err error) {
	if err := r.read(ctx); err != nil {
		return 0, err
	}
	return r.Dispatcher.Adopt(ctx, journal)
}

// readPage is how many homes are read at a time.
const readPage = 1000

// read passes the homes in the store to the dispatcher.
func (r *Router) read(ctx context.Context) error {
	if err := r.reading.lock(ctx); err != nil {
		return err
	}
	defer r.reading.unlock()
	r.stale.Store(false)
	var all []task.Setting
	for from := ""; ; from = all[len(all)-1].Name + "\x00" {
		page, err := r.ReadSettings(ctx, task.SettingRange{Kind: task.Home, From: from, Limit: readPage})
		if err != nil {
			r.stale.Store(true)
			return err
		}
		if all = append(all, page...); len(page) < readPage {
			r.SetHomes(task.Homes(all))
			return nil
		}
	}
}

// SetFunctionLimits is like the dispatcher's. If the function has or needs a home, it also waits
// for the other balancers, so that none of them accepts a later task under the old limits.
func (r *Router) SetFunctionLimits(ctx context.Context, name string, l task.FunctionLimits) error {
	_, had := r.Homes()[name]
	if err := r.Dispatcher.SetFunctionLimits(ctx, name, l); err != nil || !had && !l.ClusterWide() {
		return err
	}
	r.spreadLimits(ctx)
	return nil
}

// UpdateFunctionLimits is like the dispatcher's, and waits like SetFunctionLimits.
func (r *Router) UpdateFunctionLimits(
	ctx context.Context, name string, update dispatch.LimitsUpdate,
) (task.FunctionLimits, error) {
	_, had := r.Homes()[name]
	l, err := r.Dispatcher.UpdateFunctionLimits(ctx, name, update)
	if err == nil && (had || l.ClusterWide()) {
		r.spreadLimits(ctx)
	}
	return l, err
}

// spreadLimits waits until the other balancers have read the limits, and gives the functions their homes.
func (r *Router) spreadLimits(ctx context.Context) {
	requests.AskOthers(ctx, r.box, request{Refresh: true}) // one that does not answer reads the settings when it can
	r.Changed()
	_ = r.tend(ctx) // Run tries again, and tasks wait for it
}

// refresh applies the stored limits and homes.
func (r *Router) refresh(ctx context.Context) error {
	return errors.Join(r.RefreshSettings(ctx), r.read(ctx), r.tend(ctx))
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
