package dispatch

import (
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// ErrNoFreeSlot rejects a foreign task, because no worker can take it at once.
var ErrNoFreeSlot = balance.ErrNoFreeSlot

// ForeignSubmission is a task of another balancer, its owner, with what the owner has sent for this attempt. See
// task.Task.IsForeign.
type ForeignSubmission struct {
	// Submission has a task with an ID. Its Err may be ErrNoFreeSlot, ErrDraining or a *QueueFullError.
	Submission
	// Bidder is the owner. The task may take a slot that is reserved for it.
	Bidder Bidder
	// OwnersToken is the token of the owner's attempt, if a shared store has the task; otherwise 0. See ForeignToken.
	OwnersToken uint64
	// Trial is the task's Origin.Trial: it is above 0 if the owner suspects the task of crashing workers.
	Trial time.Duration
	// TakesSaves passes the saves of the task to its waiter, a SaveWaiter.
	TakesSaves bool
	// StoredCall is the task's Origin.StoredCall.
	StoredCall bool
	// KeySeed and EnqueuedMicros go to the worker only with TakesSaves.
	KeySeed        task.KeySeed
	EnqueuedMicros int64
	// Inputs, Steps, Journal and More go to the worker with the assignment; see task.Task.ForeignInputs.
	Inputs  []Input
	Steps   []task.Step
	Journal [][]byte
	More    *MoreSaves
}

func (b *ForeignSubmission) hasInputs() bool {
	return len(b.Inputs)+len(b.Steps)+len(b.Journal) > 0 || b.More != nil
}

// SubmitForeign assigns each of a batch of valid foreign tasks to a worker at once, or rejects it. Such a task is
// never queued, stored or traced here. w receives the outcomes, as after Submit.
func (d *Dispatcher) SubmitForeign(w Waiter, batch []ForeignSubmission) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reconcile()
	now := d.now()
	for i := range batch {
		b := &batch[i]
		ref, err := d.startForeign(now, b)
		if err != nil {
			b.Err = err
			continue
		}
		b.Ticket = ticket(ref, b.Number)
		d.wait(w, b.Ticket)
		if b.OwnersToken != 0 {
			d.state.Handovers.UseForeignToken(ref, b.OwnersToken)
		}
		if b.TakesSaves {
			d.state.SendSavesToOwner(ref, b.StoredCall)
			d.delivery.seeds.put(ref, foreignSeed{b.KeySeed, b.EnqueuedMicros})
		}
		if b.hasInputs() {
			d.settleWithInputs(ref, b)
		}
	}
	d.settle()
	clear(d.delivery.seeds)
}

// ForeignToken returns the token under which a worker runs a task with ForeignSubmission.OwnersToken.
func ForeignToken(ofOwner uint64) uint64 { return balance.ForeignToken(ofOwner) }

// OfferOf returns the Offer of the workers that register like this one, without free slots.
func OfferOf(r *Registration) Offer { return balance.OfferOf(r) }

// RestoreForeign is SubmitForeign for a task that a worker has got before this balancer's restart, and is about to
// claim. The task needs OwnersToken and TakesSaves, and no content.
func (d *Dispatcher) RestoreForeign(w Waiter, b *ForeignSubmission, worker *Registration) Ticket {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reconcile()
	b.Task.Deadline = d.deadline(b.Task.Deadline)
	ref := d.state.Handovers.RestoreForeign(d.now(), &b.Task, b.OwnersToken, worker)
	d.state.SendSavesToOwner(ref, b.StoredCall)
	t := ticket(ref, b.Number)
	d.wait(w, t)
	d.settle()
	return t
}

// startForeign passes a foreign task to the state. The caller holds d.mu.
func (d *Dispatcher) startForeign(now time.Time, b *ForeignSubmission) (balance.Ref, error) {
	b.Task.Deadline = d.deadline(b.Task.Deadline)
	if b.Trial > 0 {
		return d.state.Process.SubmitSuspect(now, &b.Task, b.Bidder, b.Trial)
	}
	return d.state.Bidding.SubmitReserved(now, &b.Task, b.Bidder)
}

// foreignInputs are the inputs of another balancer's task while it is being assigned.
type foreignInputs struct {
	task    balance.Ref
	inputs  []Input
	steps   []task.Step
	journal [][]byte
	more    *MoreSaves
}

// settleWithInputs is settle after a foreign task was submitted. Such a task is assigned at once
// and never again, so the state need not hold its inputs. The caller holds d.mu.
func (d *Dispatcher) settleWithInputs(ref balance.Ref, b *ForeignSubmission) {
	d.delivery.foreign = foreignInputs{ref, b.Inputs, b.Steps, b.Journal, b.More}
	d.settle()
	d.delivery.foreign = foreignInputs{}
}

// foreignSeeds are apart from foreignInputs, since each durable task has one, and a batch should settle only once.
type foreignSeeds map[balance.Ref]foreignSeed

// foreignSeed is what the owner of a durable task derives from its record for each assignment.
type foreignSeed struct {
	key            task.KeySeed
	enqueuedMicros int64
}

func (s *foreignSeeds) put(ref balance.Ref, seed foreignSeed) {
	if *s == nil {
		*s = foreignSeeds{}
	}
	(*s)[ref] = seed
}
