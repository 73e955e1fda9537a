// Package link hands tasks over between balancers. A task that waits at one balancer, its
// owner, runs at another one, the peer, that has a free worker for it. For the owner's
// dispatcher, the peer is a worker. For the peer's dispatcher, the owner is a client.
//
//	l := link.New(dispatcher, transport, link.Options{Name: "a"})
//	err := l.Run(ctx)
//
// link.proto describes the messages. Any of them may be lost; the next Hello repairs all.
package link

import (
	"context"
	"log/slog"
	"sync"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/wire"
	"reparto/internal/wire/table"
)

// Backend accepts tasks and workers. It is a dispatch.Dispatcher or a decorator of it.
type Backend interface {
	SubmitForeign(w dispatch.Waiter, batch []dispatch.ForeignSubmission)
	RestoreForeign(w dispatch.Waiter, b *dispatch.ForeignSubmission, worker *dispatch.Registration) dispatch.Ticket
	Abandon(w dispatch.Waiter, tickets ...dispatch.Ticket)
	Stop(t dispatch.Ticket, reason string)
	Progress(tickets []dispatch.Ticket) []dispatch.Progress
	Attach(r dispatch.Registration) (dispatch.Session, error)
	Offers() []dispatch.Offer
	AwayWorkers() []dispatch.AwayWorker
	AwaitAwayWorkers(workers []dispatch.AwayWorker, quiet time.Duration)
	OnTrial() bool
	OffersChanged() <-chan struct{}
	SetBids(b dispatch.Bidder, bids []dispatch.Bid, released map[string]int)
	DropBids(b dispatch.Bidder)
	BidsChanged() <-chan struct{}
	Outputs() *output.Streams
	Limits() dispatch.Limits
	Info() dispatch.Info
}

// Link connects one balancer with all others on a Transport.
type Link struct {
	backend   Backend
	transport Transport
	opt       Options
	log       *slog.Logger
	outcomes  outcomes
	// reportSoon makes work report the free slots.
	reportSoon chan struct{}
	writers    sync.WaitGroup  // one for each remote session
	reader     wire.LinkReader // used by handle alone

	// mu guards what follows. The backend is called under it; so Done, which the backend
	// calls, must not take it.
	mu      sync.Mutex
	up      time.Time // since when others can be heard; zero: there is no connection
	ticked  time.Time
	outage  time.Time // when the store was last seen down; zero: never
	stopped bool
	reports reports
	offers  offers
	ignored int64 // messages that were not understood
	buffers
	// As an owner of tasks:
	peers         map[string]*peer // by address
	restarting    restartingPeers
	journals      []task.Journal
	blobTag       string
	conversations uint64
	bids          bidTimes
	// As a peer:
	owners  map[string]*owner // by address
	epochs  map[uint32]uint32 // the highest that was seen of each node journal
	running table.Of[*foreign]
	numbers uint64          // the last one in running
	bidders dispatch.Bidder // the last one
	// restartsWithin is the argument of ExpectRestart; 0 before that call.
	restartsWithin time.Duration
}

// buffers are the slices that a Link reuses to avoid allocations.
type buffers struct {
	encoded []byte
	batch   []dispatch.ForeignSubmission
	results []*linkpb.Result
	unused  []*foreign
}

// New returns a Link that does nothing until Run is called.
func New(b Backend, t Transport, o Options) *Link {
	o = o.withDefaults()
	return &Link{
		backend: b, transport: t, opt: o, log: o.Log, outcomes: outcomes{ready: make(chan struct{}, 1)}, reportSoon: make(chan struct{}, 1),
		offers: offers{keys: map[uint32]string{}, reserved: map[uint32]map[dispatch.Bidder]int{}}, bids: bidTimes{soon: make(chan struct{}, 1)},
		peers: map[string]*peer{}, owners: map[string]*owner{}, epochs: map[uint32]uint32{}, blobTag: o.BlobTag(),
	}
}

// Run hands tasks over until ctx ends, and then returns nil. It returns an error if the
// transport can't be used any more. Call it once. To stop without running any task twice,
// drain the backend first, and close the transport last: Run sends a message that this
// balancer stops.
func (l *Link) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var receiving sync.WaitGroup
	var err error
	receiving.Go(func() {
		defer stop()
		err = l.receive(ctx)
	})
	l.work(ctx)
	receiving.Wait()
	l.leave()
	l.writers.Wait()
	return err
}

// receive handles messages until ctx ends.
func (l *Link) receive(ctx context.Context) error {
	for {
		e, err := l.transport.Receive(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
		l.handle(e)
	}
}

// work does everything that no message triggers, until ctx ends.
func (l *Link) work(ctx context.Context) {
	tick := time.NewTicker(reportInterval)
	defer tick.Stop()
	report := time.NewTimer(0)
	defer report.Stop()
	bid := time.NewTimer(0)
	defer bid.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			l.tick()
		case <-l.backend.OffersChanged():
			l.scheduleReport(report)
		case <-l.reportSoon:
			l.scheduleReport(report)
		case <-report.C:
			l.reportChange()
		case <-l.backend.BidsChanged():
			l.bidsChanged(bid)
		case <-l.bids.soon:
			l.bidsChanged(bid)
		case <-bid.C:
			l.bidAll()
		case <-l.outcomes.ready:
			l.finish()
		}
	}
}

func (l *Link) scheduleReport(timer *time.Timer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	timer.Reset(reportPause - time.Since(l.reports.sent))
}

func (l *Link) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.ticked) >= maxStandstill && !l.up.IsZero() {
		l.up = now // this process stood still, and has yet to read what the others sent
	}
	l.ticked = now
	if l.opt.StoreDown() {
		l.outage = now
	}
	l.checkDescriptions()
	l.reportIfDue(now)
	l.checkJournals()
	for _, p := range l.peers {
		p.bidding.stale = true // the peer drops them if a reservation expires
		p.bid()
		p.check(now)
	}
	l.restarting.check(now)
	for _, o := range l.owners {
		o.check(now)
	}
}

// graceUsed returns how much has passed of a grace that began at the given time; see Options.StoreDown.
func (l *Link) graceUsed(now, began time.Time) time.Duration {
	return min(now.Sub(began), now.Sub(l.outage))
}

// leave ends all conversations.
func (l *Link) leave() {
	l.finish() // what the backend has finished before
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	for _, p := range l.peers {
		p.flushAcks()
	}
	l.send("", &linkpb.Message{Report: l.lastReport()})
	for _, p := range l.peers {
		p.leave("this balancer stops")
	}
	for _, p := range l.restarting {
		p.endSessions(dispatch.ErrGone)
	}
	for _, o := range l.owners {
		l.backend.DropBids(o.bidder)
		o.forget(func(*foreign) bool { return true })
	}
}
