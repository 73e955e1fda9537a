package home

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/engine/waits"
	"reparto/internal/wire/loop"
)

// retryPause is the wait before a call is repeated because a home was being claimed or moved.
const retryPause = 25 * time.Millisecond

// Enqueue is like the dispatcher's, but stores each task at the home of its function. If that does
// not answer within the mail.AnswerLimit, the task gets a *dispatch.StoreError, and may still be
// stored.
//
// A task is sent only once those of its dependencies are stored that may go to another balancer.
func (r *Router) Enqueue(ctx context.Context, batch []dispatch.Enqueuing) {
	homes := r.Homes()
	var graph []waits.Edges
	if len(homes) > 0 {
		graph = waits.Graph(len(batch), func(i int) *task.Task { return &batch[i].Task })
	}
	from := 0
	for i := range graph {
		if slices.ContainsFunc(graph[i].Earlier, func(j int) bool { return j >= from && mayPart(homes, &batch[i].Task, &batch[j].Task) }) {
			r.enqueuePart(ctx, batch[:i], graph, from)
			from = i
		}
	}
	r.enqueuePart(ctx, batch, graph, from)
}

// mayPart reports whether two tasks may be stored by different balancers.
func mayPart(homes map[string]dispatch.Home, a, b *task.Task) bool {
	_, hasA := homes[a.Function]
	_, hasB := homes[b.Function]
	return a.Function != b.Function && (hasA || hasB)
}

// enqueuePart enqueues the tasks of a batch from an index on. Those before it have their results.
func (r *Router) enqueuePart(ctx context.Context, batch []dispatch.Enqueuing, graph []waits.Edges, from int) {
	if from > 0 {
		r.RefuseSuccessors(batch, graph, from)
		batch = batch[from:]
	}
	homes := r.Homes()
	local := !slices.ContainsFunc(batch, func(b dispatch.Enqueuing) bool { return !isLocal(homes, b.Task.Function) })
	if local {
		r.Dispatcher.Enqueue(ctx, batch)
	}
	var open []*dispatch.Enqueuing
	for i := range batch {
		if b := &batch[i]; !local && b.Err == nil || errors.Is(b.Err, dispatch.ErrNotHome) {
			open = append(open, b)
		}
	}
	if len(open) == 0 {
		return
	}
	limited, cancel := r.box.Limit.Begin(ctx)
	defer cancel()
	for {
		r.distribute(ctx, limited, open)
		open = slices.DeleteFunc(open, func(b *dispatch.Enqueuing) bool { return !errors.Is(b.Err, dispatch.ErrNotHome) })
		if len(open) == 0 {
			return
		}
		if err := r.awaitChange(ctx, limited); err != nil {
			for _, b := range open {
				b.Err = err
			}
			return
		}
	}
}

func isLocal(homes map[string]dispatch.Home, function string) bool {
	h, has := homes[function]
	return !has || h.Here
}

// distribute enqueues tasks at all their homes at once. It waits for other balancers until limited
// ends, and for this one until ctx does.
func (r *Router) distribute(ctx, limited context.Context, tasks []*dispatch.Enqueuing) {
	homes := r.Homes()
	var local []*dispatch.Enqueuing
	foreign := map[uint32][]*dispatch.Enqueuing{}
	for _, b := range tasks {
		b.Err = nil
		switch journal := homes[b.Task.Function].Journal; {
		case isLocal(homes, b.Task.Function):
			local = append(local, b)
		case journal == 0 || r.beat.Load().Own == 0: // without a node journal, no answer could arrive
			b.Err = dispatch.ErrNotHome
		default:
			foreign[journal] = append(foreign[journal], b)
		}
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	for journal, tasks := range foreign {
		sending.Go(func() { r.enqueueAt(ctx, limited, journal, tasks) })
	}
	if len(local) == 0 {
		return
	}
	batch := make([]dispatch.Enqueuing, len(local))
	for i, b := range local {
		batch[i] = *b
	}
	r.Dispatcher.Enqueue(ctx, batch)
	for i, b := range local {
		*b = batch[i]
	}
}

// enqueueAt enqueues tasks at the holder of a journal.
func (r *Router) enqueueAt(ctx, limited context.Context, journal uint32, tasks []*dispatch.Enqueuing) {
	p := &parcel{ctx: limited, done: make(chan struct{}), tasks: make([]newTask, len(tasks))}
	for i, b := range tasks {
		sent := b.Task
		if !sent.OwnID && b.Swap == nil { // a message may be handled twice
			dispatch.MakeRepeatable(&sent)
			b.Task.ID = sent.ID
		}
		t := newTask{Task: wireTaskOf(&sent), Swap: wireSwapOf(b.Swap)}
		if i == 0 || b.Request != tasks[i-1].Request {
			t.BeginsRequest = true
		}
		p.tasks[i], p.bytes = t, p.bytes+sent.Bytes()
	}
	r.parcels.add(journal, p)
	err := mail.ErrNoAnswer
	select {
	case <-p.done:
		err = p.err
	case <-limited.Done():
	}
	for i, b := range tasks {
		if err != nil {
			b.Err = r.unanswered(ctx, b.Task.Function, journal, err)
			continue
		}
		v := &p.verdicts[i]
		b.Existed, b.State, b.RunAt, b.Err = v.Existed && (b.Task.OwnID || b.Swap != nil), v.State, v.RunAt, v.Refusal.err()
	}
}

// unanswered returns the error for a call that the home of a function has not answered.
func (r *Router) unanswered(ctx context.Context, function string, journal uint32, why error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	holder := fmt.Sprintf("the holder of journal %d", journal)
	for _, j := range r.beat.Load().Journals {
		if j.ID == journal {
			holder = "balancer " + j.HolderName
		}
	}
	return r.AskFailed(fmt.Errorf("%s is the home of function %s: %w; the call may still take effect", holder, function, why))
}

// AskFailed returns the *dispatch.StoreError for a question to another balancer. err wraps the error
// of the mail, which may be that of the store.
func (r *Router) AskFailed(err error) error {
	if errors.Is(err, mail.ErrNoAnswer) || errors.Is(err, mail.ErrTooOld) {
		return r.HolderUnavailable(err)
	}
	return &dispatch.StoreError{Cause: err}
}

// HolderUnavailable returns the *dispatch.StoreError for a call that has waited for another balancer in
// vain. It blames the store only if this balancer's own writes or beats fail: answers come through it.
func (r *Router) HolderUnavailable(err error) error {
	if r.Info().StoreError == nil && time.Since(r.beat.Load().Began) <= 2*r.opt.BeatInterval {
		err = &dispatch.HolderError{Cause: err}
	}
	return &dispatch.StoreError{Cause: err}
}

// awaitChange pauses before a call is repeated that got dispatch.ErrNotHome. If that is of no use,
// it returns the error for the call.
func (r *Router) awaitChange(ctx, limited context.Context) error {
	r.Changed()
	switch info := r.Info(); {
	case info.Draining:
		return dispatch.ErrDraining
	case info.StoreError != nil:
		return &dispatch.StoreError{Cause: info.StoreError}
	case loop.Sleep(limited, retryPause):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return r.HolderUnavailable(errors.New("the home of the function is being claimed, or is moving to another balancer"))
}
