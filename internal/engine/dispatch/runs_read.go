package dispatch

import (
	"context"
	"fmt"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// The values of steps and the results of children are only in the store. They are read for each
// attempt, and for each wait that ends in place.

func (h holder) saves(ctx context.Context, q task.NoteQuery) (*task.Saves, error) {
	notes, err := h.Notes(ctx, q)
	if err != nil {
		return nil, err
	}
	return task.ParseSaves(notes[q.TaskIDs[0]])
}

// replay gives an assignment the steps and children that were read for it. The caller holds d.mu, and
// must settle.
func (r *runs) replay(f *fetch) error {
	if err := r.load(f.run.ref, f.run.saves); err != nil {
		return err
	}
	a, saves := &f.a, f.run.saves
	if err := r.d.state.Replay(r.d.now(), f.run.ref, saves); err != nil {
		return err
	}
	for i, step := range saves.Steps {
		if step.Kind != task.ChildStep {
			a.Steps = append(a.Steps, step)
			continue
		}
		in := saves.Outcomes[i]
		in.TaskID = string(step.Value)
		a.Inputs = append(a.Inputs, Input{Input: in, Name: step.Name, Digest: step.Digest})
	}
	f.ses.fitMessages(a)
	return nil
}

// runFetch is the part of a fetch for a task that has saves or a journal.
type runFetch struct {
	ref     balance.Ref
	bytes   int // see task.Run.StoredBytes
	journal task.RunJournal
	// continues says that the handler has saved a step since the task was last retried by hand.
	continues bool
	saves     *task.Saves // set by the read
}

// neededSaves returns nil unless an assigned task has saves or a journal in this store. The caller holds d.mu.
func (r *runs) neededSaves(e *balance.Effect) *runFetch {
	if !e.Task.HasSaves && !(e.Task.HasJournal && e.Session.Saves) {
		return nil
	}
	t, _ := r.d.state.RunInfo(e.Ref)
	return &runFetch{ref: e.Ref, bytes: t.StoredBytes(), journal: t.Journal, continues: e.Task.HasSaves && !t.Retried}
}

// readOutcomes answers a wait that is over. If the outcomes can't be read, it answers that the wait is not
// over: the next assignment reads them again, and reports the failure. The caller holds d.mu.
func (r *runs) readOutcomes(h *handlerSaves, x *saving) {
	h.reading = x
	t := r.d.state.Record(h.ref)
	a := Assignment{TaskID: t.ID, Deadline: time.Now().Add(t.Deadline.Sub(r.d.state.Clock.At(r.d.now())))}
	r.d.reader.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(r.d.reader.ctx, r.d.opt.ReadLimit)
		defer cancel()
		if x.answer.Ready = r.addOutcomes(ctx, &a, x.ended) == nil; x.answer.Ready {
			h.ses.fitMessages(&a)
			x.answer.Inputs = a.Inputs
		}
		r.resume(h, func() {
			h.reading = nil
			h.send(x)
		})
	})
}

func (r *runs) addOutcomes(ctx context.Context, a *Assignment, ended []balance.EndedChild) error {
	saves, err := (holder{r.d}).saves(ctx, task.OutcomeNotes(a.TaskID, ended[0].Index, ended[len(ended)-1].Index))
	if err != nil {
		return err
	}
	for _, child := range ended {
		in, found := saves.Outcomes[child.Index]
		if !found {
			return fmt.Errorf("the store lacks the outcome of the child %q", child.Name)
		}
		a.Inputs = append(a.Inputs, Input{Input: in, Name: child.Name})
	}
	if a.usesBlobs() && r.d.opt.Blobs == nil {
		return errNoBlobs
	}
	return r.d.signInputs(ctx, a)
}
