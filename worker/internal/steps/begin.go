package steps

import (
	"context"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/journal"
)

// begin returns nil when a call may begin something: the replay has reached it, and the journal has all that has
// led to it.
func (r *Run) begin(ctx context.Context, c *call) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.id != 0 {
		r.order.Begin(c.whole().id)
	}
	if err := r.refused(ctx, c); err != nil {
		return err
	}
	if c.kind != checkpoint && !c.whole().known && !r.IsRehearsal() {
		r.checkNewCall(ctx, c)
	}
	r.guardDecision(c)
	r.endReplay(c)
	if r.stopped || r.host.Dry && c.kind != checkpoint || r.IsRehearsal() && r.checkpoints.moved {
		r.order.Void(c.whole().id)
		r.expectOutcome(c) // nothing must wait for the calls inside it
		return r.block(ctx, c, &wait{})
	}
	var except journal.ID
	c.retries = r.triesAgainLater(c)
	if c.retries {
		except = c.group
	} else {
		r.mark(c)
	}
	if err := r.commit(c, except); err != nil {
		return err
	}
	if err := r.refused(ctx, c); err != nil {
		return err
	}
	r.observe(c, true)
	return nil
}

// mark notes in the journal that a call begins what it will save. A retry from a step's name removes that name, but
// not its pauses, so these must not keep its tries.
func (r *Run) mark(c *call) {
	isPause := c.kind == sleep && c.first != nil
	if c.kind != checkpoint && !isPause && len(c.names) > 0 {
		r.journal.Begin(c.names[0])
	}
}

// refused returns why an open call may not go on, or nil.
func (r *Run) refused(ctx context.Context, c *call) error {
	if err := r.closed(c); err != nil {
		return err
	}
	c.cancelled = ctx.Err() != nil
	return context.Cause(ctx)
}

// shortestPause tells a loop that pauses between its tries from one that falls back to something else at once.
const shortestPause = 5 * time.Millisecond

// triesAgainLater reports whether a loop repeats a failed step after a pause. Those failures are stored only when
// the loop ends: to replay its pauses could use up each later attempt.
func (r *Run) triesAgainLater(c *call) bool {
	if c.kind != step || c.first != nil || len(r.failures.all) == 0 {
		return false
	}
	last := r.failures.all[len(r.failures.all)-1]
	return last.call != nil && last.call.group == c.group && c.began.Sub(last.call.ended) >= shortestPause
}

// commit blocks until the journal has what is Needed. Calls that come while a record is on its way share the next.
func (r *Run) commit(c *call, except journal.ID) error {
	for mark := r.journal.Needed(except); !r.host.Dry && !r.journal.Confirmed(mark); {
		if err := r.closed(c); err != nil && !c.saving {
			return err
		}
		if r.recording != nil {
			r.awaitRecord()
		} else if err := r.record(c.name); err != nil {
			return err
		}
	}
	return nil
}

func (r *Run) awaitRecord() {
	recorded := r.recording
	r.mu.Unlock()
	<-recorded
	r.mu.Lock()
}

// record sends the next record, and releases r.mu meanwhile. name is for an error.
func (r *Run) record(name string) error {
	record, mark := r.journal.Take()
	save := &pb.Save{Journal: record, FailedSteps: r.takeFailed()}
	recorded := make(chan struct{})
	r.recording = recorded
	r.mu.Unlock()
	answer, err := r.sendRecord(name, save)
	r.mu.Lock()
	r.recording = nil
	close(recorded)
	switch {
	case answer.GetError().GetReason() == string(reason.JournalFull):
		r.journal.SetFull()
		r.host.Warn(Warning{Name: name, Message: "the task's journal is full, so a later pass may decide differently: " +
			"catch fewer errors of steps in one task, or continue in a child"})
	case err != nil:
		return err
	default:
		r.journal.Confirm(mark)
	}
	return nil
}

func (r *Run) sendRecord(name string, s *pb.Save) (*pb.Saved, error) {
	if len(s.GetJournal())+journal.RecordOverhead > journal.MaxBytes { // it may not even fit into a frame
		return &pb.Saved{Error: &pb.Error{Reason: string(reason.JournalFull)}}, nil
	}
	return r.send(r.host.Attempt, name, s)
}
