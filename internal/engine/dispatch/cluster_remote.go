package dispatch

import (
	"reparto/internal/core/balance"
	"reparto/internal/wire/loop"
)

type (
	// Loss says that another balancer has lost the worker that ran an assignment.
	Loss = balance.Loss
	// Offer describes the free slots of workers that offer the same functions and have the
	// same limit.
	Offer = balance.Offer
	// Origin is what another balancer must know of a task that it runs.
	Origin = balance.Origin
)

// MaxLinkTasks replaces MaxFrameTasks between balancers: a message costs a broker as much as
// hundreds of small tasks in it.
const MaxLinkTasks = 1024

func (s *session) SetSlots(slots int) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	s.d.state.Handovers.SetSlots(s.d.now(), s.core, slots-s.core.Occupied())
	s.d.settle()
}

func (s *session) PeerReported(workerDraining bool) {
	s.Heard()
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	s.d.state.Process.SetPeerDraining(s.core, workerDraining)
	s.d.settle()
}

func (s *session) Return(tokens []uint64) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.d.trails != nil {
		for _, token := range tokens {
			s.d.trails.attemptEnded(s, token, AttemptEnd{Kind: NotSent, Reason: balance.ErrNoFreeSlot.Error()})
		}
	}
	s.d.state.Handovers.Return(s.d.now(), s.core, tokens)
	s.d.settle()
}

func (s *session) Lost(losses []Loss) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	now := s.d.now()
	for _, l := range losses {
		if s.d.trails != nil {
			s.d.trails.attemptEnded(s, l.Token, AttemptEnd{Kind: WorkerLost, Reason: "worker " + l.WorkerID + " was lost"})
		}
		s.d.state.Handovers.Lose(now, s.core, l)
	}
	s.d.settle()
}

// Stop asks the worker of another balancer's task to stop, for a reason that the worker
// gets. The task still ends with the worker's answer.
func (d *Dispatcher) Stop(t Ticket, reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Stop(d.now(), t.ref(), reason)
	d.settle()
}

// Offers describes the slots of the connected workers, for other balancers: one entry for
// each set of functions and limit. It leaves out paused functions. While the balancer is
// stopping, it returns none.
func (d *Dispatcher) Offers() []Offer {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Offers()
}

// OnTrial reports whether SubmitForeign would refuse a task with a Trial, because another suspect runs.
func (d *Dispatcher) OnTrial() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Process.OnTrial()
}

// OffersChanged returns a channel that receives when the free slots of an entry of Offers
// have left or reached 0, or when the entries have changed. It holds at most one value.
func (d *Dispatcher) OffersChanged() <-chan struct{} { return d.notices.offers }

// Progress returns what workers have reported about tasks that were submitted with these
// tickets, with the worker's ID; zero for a task that no worker has.
func (d *Dispatcher) Progress(tickets []Ticket) []Progress {
	all := make([]Progress, 0, len(tickets))
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range tickets {
		all = append(all, d.state.Progressing(t.ref()))
	}
	return all
}

type (
	// Bid describes tasks that wait at one balancer, for another one.
	Bid = balance.Bid
	// Bidder identifies another balancer that sends bids. The caller chooses it; 0 is none.
	Bidder = balance.Bidder
)

func (s *session) Bids() []Bid {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	defer s.d.settle() // a task may have set the timer for its handover
	return s.d.state.Bidding.Bids(s.d.now(), s.core)
}

func (s *session) Free() int {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	return s.core.Slots - s.core.Occupied()
}

// SetBids replaces the bids of another balancer. While one of them goes before the next task here,
// the slots that become free are reserved: see Offer.Reserved and ForeignSubmission.Bidder. released has
// the number of reserved slots that the balancer does not need, by Offer.Key; SetBids modifies it.
func (d *Dispatcher) SetBids(b Bidder, bids []Bid, released map[string]int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Bidding.SetBids(d.now(), b, bids, released)
	d.settle()
}

// DropBids forgets the bids of another balancer, and releases its slots.
func (d *Dispatcher) DropBids(b Bidder) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Bidding.DropBids(d.now(), b)
	d.settle()
}

// BidsChanged returns a channel that receives when a slot was reserved, or when a task has begun
// to wait since the last call of Session.Bids. It holds at most one value.
func (d *Dispatcher) BidsChanged() <-chan struct{} { return d.notices.bids }

// notices are the channels that wake the link.
type notices struct{ offers, bids chan struct{} }

func newNotices() notices { return notices{make(chan struct{}, 1), make(chan struct{}, 1)} }

// post passes on the changes of the state.
func (n notices) post(s *balance.State) {
	if s.OffersChanged() {
		loop.Wake(n.offers)
	}
	if s.Bidding.Changed() {
		loop.Wake(n.bids)
	}
}
