package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

const (
	// maxWatched is how many tasks a watch may name.
	maxWatched = 1000
	// watchSilence is after how long without a response a watch sends an empty one. With a
	// shorter heartbeat than the default, it is shorter too.
	watchSilence = 15 * time.Second
	// clockSkew is how far the clocks of balancers that share a store may differ. Outcomes
	// that are this much older than the position of a client are sent again.
	clockSkew = 2 * time.Second
	// maxScans is how many watches may search the store for missed outcomes at a time.
	maxScans = 4
)

// Watch sends the changes of tasks, as the contract describes for WatchTasks. It returns
// nil once all tasks that the request names have finished. Otherwise it blocks until ctx
// ends or send fails. It calls send from one goroutine; send may block.
func (s *Tasks) Watch(ctx context.Context, req *pb.WatchTasksRequest, send func(*pb.WatchTasksResponse) error) error {
	if err := checkWatch(req); err != nil {
		return err
	}
	held, err := s.takeMemory(ctx, account.Readers, streamBytes+len(req.GetTaskIds())*watchedBytes)
	if err != nil {
		return err
	}
	defer held.Release()
	w := &watch{s: s, who: admission.From(ctx), send: send, changes: changes{ready: make(chan struct{}, 1)}, silence: s.silence()}
	w.changes.held = s.opt.Account.Open(account.Readers, w.who.Owner())
	defer w.changes.close()
	return s.stream(ctx, func(ctx context.Context) error { return w.run(ctx, req) })
}

// silence returns after how long without a response a stream sends an empty one.
func (s *Tasks) silence() time.Duration { return min(watchSilence, s.limits.Heartbeat*3/2) }

// stream runs a call that follows tasks. It ends the call if the balancer stops, or loses its store.
func (s *Tasks) stream(ctx context.Context, run func(context.Context) error) error {
	if c := s.opt.Cluster; c != nil {
		var stop func()
		ctx, stop = c.WhileLeased(ctx)
		defer stop()
	}
	if err := cutOff(ctx); err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	ended := s.Polls.begin(end)
	err := run(ctx)
	if ended() && err != nil {
		return Refuse(dispatch.ErrDraining)
	}
	if err != nil {
		return cmp.Or(cutOff(ctx), err)
	}
	return nil
}

// cutOff returns a refusal if Cluster.WhileLeased has ended the context.
func cutOff(ctx context.Context) error {
	if lost, ok := errors.AsType[*dispatch.StoreError](context.Cause(ctx)); ok {
		return Refuse(lost)
	}
	return nil
}

func checkWatch(req *pb.WatchTasksRequest) error {
	n, latest := len(req.GetTaskIds()), uint64(time.Now().Add(time.Hour).UnixMicro())
	switch {
	case n > maxWatched:
		return Invalid("task_ids", fmt.Sprintf("has %d tasks; give 1 to %d", n, maxWatched))
	case (n > 0) == req.GetAll():
		return Invalid("task_ids", "give either these or all")
	case req.GetAfterSeq() > latest:
		return Invalid("after_seq", fmt.Sprintf("is %d, which is in the future; pass the seq of the last response, or 0", req.GetAfterSeq()))
	}
	for _, id := range req.GetTaskIds() {
		if err := task.CheckID(id); err != nil {
			return Invalid("task_ids", fmt.Sprintf("has %.64q, which is no task id: %v", id, err))
		}
	}
	return nil
}

// watch is one call of Watch. Its seq is a time in microseconds: the client has every
// change before it.
type watch struct {
	s       *Tasks
	who     *admission.Caller
	changes changes
	send    func(*pb.WatchTasksResponse) error
	seq     uint64
	sent    time.Time     // when the last response was sent
	silence time.Duration // after this long, an empty response is sent
	// named has the last state that was sent of each task that the request names; nil if it
	// names none. unfinished is how many of them have no outcome.
	named      map[string]stage
	unfinished int
	// others has the named tasks of other owners, to look at again when rightsChanged is set.
	others        []label
	rightsChanged atomic.Bool
}

// stage distinguishes the states of a task.
type stage struct {
	state   task.State // None: the task does not exist
	attempt int
	due     time.Time // while it is SCHEDULED
}

func stageOf(r *task.Record) (s stage) {
	if s.state = r.State; s.state == task.Scheduled {
		s.due = r.Due
	}
	if n := len(r.Attempts); n > 0 {
		s.attempt = r.Attempts[n-1].Number
	}
	return s
}

func (w *watch) run(ctx context.Context, req *pb.WatchTasksRequest) error {
	which := dispatch.Followed{IDs: req.GetTaskIds()}
	if !w.who.SeesAll() && (req.GetAll() || !w.who.AnswersOthers()) {
		which.Owner = w.who.Owner()
	}
	_ = w.who.Require(func() error { // the call goes on with the tasks that it may still see
		w.rightsChanged.Store(true)
		loop.Wake(w.changes.ready)
		return nil
	})
	w.seq = seqOf(w.s.backend.Position()) // read before Follow, which passes on all later changes
	defer w.s.backend.Follow(&w.changes, which)()
	after := req.GetAfterSeq()
	if req.GetAll() && after > 0 {
		w.seq = after
	}
	if err := w.put(nil); err != nil {
		return err
	}
	var err error
	if len(req.GetTaskIds()) > 0 {
		err = w.sendNamed(ctx, req.GetTaskIds())
	} else if after > 0 {
		err = w.sendMissed(ctx, which.Owner, time.UnixMicro(int64(after)).Add(-clockSkew))
	}
	if err != nil {
		return err
	}
	return w.follow(ctx)
}

// follow sends each change until all named tasks have finished.
func (w *watch) follow(ctx context.Context) error {
	silence := time.NewTimer(w.silence)
	defer silence.Stop()
	for w.named == nil || w.unfinished > 0 {
		if w.rightsChanged.Swap(false) {
			if err := w.hideUnseen(); err != nil {
				return err
			}
			continue
		}
		position := w.s.backend.Position() // read before the queue, which then has all changes before it
		r, since, err := w.changes.take()
		if err != nil {
			return err
		}
		if since.IsZero() {
			since = position
		}
		w.seq = max(w.seq, seqOf(since))
		if r != nil {
			if err := w.changed(r); err != nil {
				return err
			}
			continue
		}
		if time.Since(w.sent) >= w.silence {
			if err := w.put(nil); err != nil {
				return err
			}
		}
		silence.Reset(time.Until(w.sent.Add(w.silence)))
		select {
		case <-w.changes.ready:
		case <-silence.C:
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
	return nil
}

// changed sends the new state of a task, unless the client has it or may not see it.
func (w *watch) changed(r *task.Record) error {
	if !seesTask(w.who, r) {
		return w.hide(r.ID)
	}
	if w.named != nil {
		if w.named[r.ID] == stageOf(r) {
			return nil
		}
		w.note(r.ID, stageOf(r))
	}
	return w.put(recordToWire(r))
}

// hideUnseen reports the named tasks as gone that the client may no longer see.
func (w *watch) hideUnseen() (err error) {
	for i := 0; i < len(w.others) && err == nil; i++ {
		if !w.others[i].seenBy(w.who) {
			err = w.hide(w.others[i].id)
		}
	}
	return err
}

// hide reports a task as gone if the client, which may not see it, would wait for it forever.
func (w *watch) hide(id string) error {
	if w.named[id].finished() {
		return nil
	}
	w.note(id, stage{})
	return w.put(&pb.Task{TaskId: id})
}

// note records the state of a named task.
func (w *watch) note(id string, now stage) {
	before, known := w.named[id]
	if known && !before.finished() {
		w.unfinished--
	}
	if !now.finished() {
		w.unfinished++
	}
	w.named[id] = now
}

func (s stage) finished() bool { return s.state == task.None || s.state.Terminal() }

// sendNamed sends the current states of the tasks that the request names.
func (w *watch) sendNamed(ctx context.Context, ids []string) error {
	w.named = make(map[string]stage, len(ids))
	for _, id := range ids {
		if _, twice := w.named[id]; twice {
			continue
		}
		r, err := seen(ctx, w.s.backend, id)
		switch {
		case errors.Is(err, dispatch.ErrTaskNotFound):
			w.note(id, stage{})
			err = w.put(&pb.Task{TaskId: id})
		case err != nil:
			err = failed(ctx, w.s.log.log, err)
		default:
			if w.note(id, stageOf(r)); w.who.Rights() != nil && r.Owner != w.who.Owner() {
				w.others = append(w.others, labelOf(r))
			}
			err = w.put(recordToWire(r))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendMissed sends the tasks of an owner that have no outcome, or that finished at or
// after the time from.
func (w *watch) sendMissed(ctx context.Context, owner string, from time.Time) error {
	for q := (task.Query{Owner: owner, Limit: maxPage}); ; {
		page, next, err := w.search(ctx, q)
		if err != nil {
			return err
		}
		for i := range page {
			if page[i].State.Terminal() && page[i].Finished.Before(from) {
				continue
			}
			r, err := w.s.backend.Task(ctx, page[i].ID) // a listing has no results
			if errors.Is(err, dispatch.ErrTaskNotFound) {
				continue
			}
			if err != nil {
				return failed(ctx, w.s.log.log, err)
			}
			if err := w.changed(r); err != nil {
				return err
			}
		}
		if next == "" {
			return nil
		}
		if q.Before = next; time.Since(w.sent) >= w.silence {
			if err := w.put(nil); err != nil {
				return err
			}
		}
	}
}

// search returns a page of tasks. Only maxScans watches search at a time, so it must not
// wait for a client.
func (w *watch) search(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	select {
	case w.s.scans <- struct{}{}:
		defer func() { <-w.s.scans }()
	case <-ctx.Done():
		return nil, "", status.FromContextError(ctx.Err()).Err()
	}
	if page, next, err = w.s.backend.ListTasks(ctx, q); err != nil {
		return nil, "", failed(ctx, w.s.log.log, err)
	}
	return page, next, nil
}

// put sends a task, or an empty response if t is nil.
func (w *watch) put(t *pb.Task) error {
	if t != nil {
		t.Payload, t.Metadata = nil, nil
		if t.State != 0 { // the task exists
			withhold(w.who, t)
		}
	}
	held := w.s.opt.Account.Open(account.Readers, w.who.Owner())
	defer held.Release()
	held.Overdraw(resultBytes(t))
	w.sent = time.Now()
	return w.send(&pb.WatchTasksResponse{Seq: w.seq, Task: t})
}

func seqOf(t time.Time) uint64 { return uint64(max(t.UnixMicro(), 1)) }
