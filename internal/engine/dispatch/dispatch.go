// Package dispatch owns the balancer's state. It supplies the state with the time,
// carries out its effects, and manages waiting clients and connected workers.
//
// One mutex guards all decisions. A call changes the state, takes the effects, and puts
// them into the outboxes of sessions and hands them to waiters before it releases the
// mutex. So effects never overtake one another. Nothing blocks under the mutex: each
// session has a writer that sends from the outbox.
//
//	d, err := dispatch.Open(dispatch.Options{})
//	defer d.Close()
//	d.Submit(waiter, batch)          // for a client
//	ses, err := d.Attach(reg)        // for a worker:
//	for ses.Next(&out) == nil { … }  //   its writer
//	ses.Results(results)             //   its reader
//
// Large because what happens under the mutex (outboxes, commits, reads, traces) shares
// the state that it guards.
package dispatch

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// Errors of the core, for the API layers, which do not import it.
var (
	ErrNoWorker   = balance.ErrNoWorker
	ErrDraining   = balance.ErrDraining
	ErrIDConflict = balance.ErrIDConflict
)

// QueueFullError reports the limit that a task would have exceeded.
type QueueFullError = balance.QueueFullError

// Dispatcher owns the balancer's state. All methods may be called concurrently. Those
// that take a context may block, and so does Close; no other does.
//
// Large because one mutex guards all of it.
type Dispatcher struct {
	opt      Options
	log      *slog.Logger
	logTasks bool // whether lines about single tasks are logged
	id       string
	watch    stopwatch
	ids      idGenerator
	methods  methodTable // has its own lock

	mu       sync.Mutex
	state    *balance.State
	sessions map[*session]struct{}
	ended    map[EndReason]int64 // counts sessions since the start
	oversize oversize            // nil until a worker has sent a message that was too large
	trails   *trails             // nil without a Tracer
	draining bool
	idle     chan struct{} // closed when d is draining and no task runs
	closed   bool
	armed    time.Time // when the clock's timer fires next
	awake    time.Time // when the clock last ran
	resumed  time.Time // when the process last resumed after a standstill

	nextSweep time.Time
	// Collected while effects are carried out, and delivered by flush: the outcomes of
	// one waiter, and the sessions with new assignments.
	waiter   Waiter
	finished []Finished
	toSignal []*session
	joined   joinedHeap // waiters with a time limit other than their task's

	nextGroup      *group        // the group for the next write; nil if there is none
	extraChanges   []task.Change // changes to write in addition to those of the state
	settingChanges int           // how many settings were changed here
	limits         limitSources
	foreign        foreignResults
	follows        follows
	storeErr       error // why the store can't be written to
	storeFull      error // why it rejects new tasks, though it accepts all other changes
	postponed      postponed
	reload         bool                    // the store may have tasks that were refused; see Options.Reload
	writing        *group                  // the group that is being written
	unrecorded     map[string]*task.Record // failed tasks, if the store can't record their failure
	retrying       map[string]int          // calls of RetryTask in progress, by task ID

	unsureCallbacks unsureCallbacks

	droppedTokens map[uint64]bool // tokens of dropped assignments; set only during changeRefused
	reads         reads
	links, copies blobReads // URLs and contents of payloads in the blob store
	readers       sync.WaitGroup
	stopped       bool          // no more writes
	dirty         chan struct{} // wakes the committer when a group is open
	stopCommit    chan struct{}
	committer     sync.WaitGroup
	readCtx       context.Context // for reads from the store
	cancelReads   context.CancelFunc
	writeCtx      context.Context // for writes to the store
	cancelWrites  context.CancelFunc

	offersChanged chan struct{} // see OffersChanged

	rearm chan struct{} // wakes the clock to set its timer earlier
	stop  chan struct{}
	clock sync.WaitGroup
}

// Open starts a Dispatcher and loads all unfinished tasks from its store. Call Close to
// stop it.
func Open(o Options) (*Dispatcher, error) {
	o, err := o.validate()
	if err != nil {
		return nil, fmt.Errorf("dispatch options: %w", err)
	}
	if o.Balance.TokenKey == ([16]byte{}) {
		rand.Read(o.Balance.TokenKey[:])
	}
	d := &Dispatcher{
		opt:      o,
		log:      o.Log,
		logTasks: o.Log.Enabled(context.Background(), slog.LevelDebug),
		watch:    stopwatch{time.Now()},
		state:    balance.New(o.Balance),
		sessions: map[*session]struct{}{},
		ended:    map[EndReason]int64{},
		trails:   newTrails(o.Tracer),
		idle:     make(chan struct{}),
		rearm:    make(chan struct{}, 1), offersChanged: make(chan struct{}, 1),
		foreign: foreignResults{ready: make(chan struct{}, 1)},
		stop:    make(chan struct{}),
		dirty:   make(chan struct{}, 1), stopCommit: make(chan struct{}),
	}
	d.opt.Balance = d.state.Options()
	d.id = newID()
	// Background reads last as long as the Dispatcher.
	d.readCtx, d.cancelReads = context.WithCancel(context.Background())
	d.writeCtx, d.cancelWrites = context.WithCancel(context.Background())
	d.replaceLimits(&d.limits.file, o.FileLimits)
	if err := d.load(); err != nil {
		d.cancelReads()
		d.cancelWrites()
		return nil, err
	}
	d.awake = d.now()
	d.state.ExpectWorkers(d.awake.Add(o.WorkerWait))
	d.follows.written(nil, d.opt.wallClock())
	d.clock.Go(d.runClock)
	if d.opt.Forward != nil {
		d.clock.Go(d.runForwarder)
	}
	return d, nil
}

// OwnerLimits limit the unfinished tasks of one owner.
type OwnerLimits = balance.OwnerLimits

// LimitOwners sets the limits of each owner in named, and usual for all others. It may be
// called at any time. The caller must not modify the map afterwards.
func (d *Dispatcher) LimitOwners(usual OwnerLimits, named map[string]OwnerLimits) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.LimitOwners(usual, named)
}

// Options returns the options in force, defaults filled in.
func (d *Dispatcher) Options() Options {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.opt
}

// ID identifies this run of the balancer. It changes with each start.
func (d *Dispatcher) ID() string { return d.id }

// settle carries out the effects of the latest changes to the state. The caller holds
// d.mu.
func (d *Dispatcher) settle() {
	effects := d.state.Take()
	for i := range effects {
		e := &effects[i]
		if !e.Durable {
			d.applyEffect(e)
			continue
		}
		switch e.Kind {
		case balance.Assign:
			e.Session.Owner.(*session).reserve()
		case balance.CancelAssignment:
			if d.droppedTokens[e.Token] {
				continue
			}
		}
		g := d.join()
		g.effects = append(g.effects, *e)
	}
	d.flush()
	if d.state.Changed() {
		d.join()
	}
	if d.state.OffersChanged() {
		select {
		case d.offersChanged <- struct{}{}:
		default:
		}
	}
	if d.draining && d.state.Running() == 0 {
		d.becomeIdle()
	}
	if wake, ok := d.state.NextDeadline(); ok {
		d.wakeBy(wake)
	}
}

// wakeBy makes the clock run at the given time, or earlier. The caller holds d.mu.
func (d *Dispatcher) wakeBy(wake time.Time) {
	if wake.Before(d.armed) {
		d.armed = wake
		select {
		case d.rearm <- struct{}{}:
		default:
		}
	}
}

// applyEffect carries out one effect. It only collects outcomes and assignments; settle
// delivers them with flush. The caller holds d.mu.
func (d *Dispatcher) applyEffect(e *balance.Effect) {
	switch e.Kind {
	case balance.Assign:
		d.assign(e)
	case balance.CancelAssignment:
		ses := e.Session.Owner.(*session)
		if len(ses.fetching) > 0 && d.cancelFetch(ses, e.Token, e.Reason) {
			return
		}
		if d.trails != nil {
			d.trails.attemptEnded(ses, e.Token, AttemptEnd{Kind: CancelledAttempt, Reason: e.Reason})
		}
		ses.putAssignments() // the cancel may be about one of them
		ses.putCancel(Cancel{TaskID: e.TaskID, Token: e.Token, Reason: e.Reason})
	case balance.Finish:
		d.finish(e)
	case balance.Replaced:
		d.endLocked(ErrReplaced, e.Session.Owner.(*session))
	}
}

func (d *Dispatcher) becomeIdle() {
	select {
	case <-d.idle:
	default:
		close(d.idle)
	}
}

// runClock advances the state's time and checks the heartbeats, with one timer for all
// tasks and sessions.
func (d *Dispatcher) runClock() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-d.stop:
			return
		case <-d.rearm:
		case <-timer.C:
		}
		timer.Reset(d.tick().Sub(d.now()))
	}
}

// tick does all that is due, and returns when it must be called next.
func (d *Dispatcher) tick() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.checkWallClock()
	if standstill := now.Sub(d.awake); standstill > d.opt.Heartbeat/2 { // the clock never sleeps that long
		d.resumed = now
		d.log.Warn("the balancer stood still; what its workers said meanwhile waits to be read", "for", standstill)
	}
	d.awake = now
	d.state.Tick(now)
	d.settle()
	d.expireJoined(now) // after the tasks' own deadlines
	if !now.Before(d.nextSweep) {
		d.sweep(now)
		d.nextSweep = now.Add(d.opt.Heartbeat / sweeps)
	}
	d.armed = d.nextSweep
	if nextCheck := now.Add(wallCheckInterval); nextCheck.Before(d.armed) {
		d.armed = nextCheck
	}
	if wake, ok := d.state.NextDeadline(); ok && wake.Before(d.armed) {
		d.armed = wake
	}
	if len(d.joined) > 0 && d.joined[0].deadline.Before(d.armed) {
		d.armed = d.joined[0].deadline
	}
	return d.armed
}

// sweep ends sessions that are silent or blocked, and sends heartbeats to the others.
//
// If a session has been silent for three intervals, all that have been silent for two end
// with it: workers that fail in one event were last heard within one interval of each
// other.
func (d *Dispatcher) sweep(now time.Time) {
	limit := missedHeartbeats * d.opt.Heartbeat
	for ses := range d.sessions {
		if ses.core.Node == "" && d.silence(ses, now) >= limit {
			limit -= d.opt.Heartbeat
			break
		}
	}
	var silent, blocked []*session
	for ses := range d.sessions {
		switch {
		case ses.core.Node != "": // the link judges its peer
			ses.beat(now, d.opt.Heartbeat)
		case d.silence(ses, now) >= limit:
			silent = append(silent, ses)
		case d.sinceStandstill(now, ses.blocked(now)) >= d.opt.SendLimit:
			blocked = append(blocked, ses)
		default:
			ses.beat(now, d.opt.Heartbeat)
		}
	}
	d.endLocked(ErrSilent, silent...)
	d.endLocked(ErrSendBlocked, blocked...)
	d.sweepReads(now)
}

// silence returns how long the session's worker has been silent while the balancer ran.
// Time before a standstill does not count: messages that arrived during it may still be
// unread.
func (d *Dispatcher) silence(s *session, now time.Time) time.Duration {
	return d.sinceStandstill(now, now.Sub(s.heard()))
}

// sinceStandstill returns the part of a span up to now that follows the last standstill.
func (d *Dispatcher) sinceStandstill(now time.Time, span time.Duration) time.Duration {
	if !d.resumed.IsZero() {
		span = min(span, now.Sub(d.resumed))
	}
	return span
}

// Close ends all sessions with ErrClosed, and all remaining tasks that are not durable
// with reason SHUTDOWN. It waits for its goroutines, but at most Options.StoreLimit for a
// store that does not respond; that call then continues in the background. Close may be
// called twice.
func (d *Dispatcher) Close() {
	d.mu.Lock()
	if !d.closed {
		d.closed = true
		d.draining = true
		d.state.Shutdown(d.now())
		d.endLocked(ErrClosed, slices.Collect(maps.Keys(d.sessions))...)
		d.settle()
		close(d.stop)
		close(d.stopCommit)
		d.cancelReads()
	}
	d.mu.Unlock()
	d.clock.Wait()
	defer d.cancelWrites()
	done := make(chan struct{})
	go func() {
		d.committer.Wait()
		d.readers.Wait()
		close(done)
	}()
	limit := d.opt.StoreLimit
	for _, wait := range [...]time.Duration{limit - limit/4, limit / 4} { // writes are cancelled in between
		timer := time.NewTimer(wait)
		select {
		case <-done:
			timer.Stop()
			return
		case <-timer.C:
			d.cancelWrites()
		}
	}
	d.log.Error("the store is given up", "store", d.opt.StoreName, "error", errStillWriting, "waited", limit)
	d.stopCommitting()
}
