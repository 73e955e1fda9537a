package workertest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// Run keeps the steps and children of one task in memory. The zero value works. It has none of a
// balancer's limits, retries or times: repartotest has those.
//
//	run := workertest.Run{Children: worker.Handlers{"approve": yes, "pay": fakePay}}
//	result, err := run.Call(t.Context(), refund, worker.Task{ID: "t", Payload: p})
type Run struct {
	// Children has the handlers of the children, by function, also of manual ones. A child runs once
	// its parent waits for it. Without a handler, it does not end.
	Children worker.Handlers

	mu       sync.Mutex
	attempts int
	steps    map[string]*pb.Step
	children map[string]*child
}

type child struct {
	task    worker.Task
	run     Run
	outcome *pb.Input
}

// Call calls h until it has an outcome. As with a balancer, h begins again after each wait, so a test
// notices effects outside of steps. Sleeps take no time. Call returns worker.ErrSuspended if h waits
// for a child that has no handler. A later Call continues the task, as a retry or a new version would.
func (r *Run) Call(ctx context.Context, h worker.Handler, t worker.Task) ([]byte, error) {
	for payload := t.Payload; ctx.Err() == nil; {
		r.attempts++
		t.Attempt, t.Payload = r.attempts, slices.Clone(payload)
		run := r.begin(t.ID)
		result, err := h(run.In(ctx), t)
		end := run.End(ctx)
		if len(end.Waits) == 0 {
			return result, err
		}
		if !end.Again && !slices.ContainsFunc(end.Waits, func(w *pb.Suspend) bool { return r.endWait(ctx, w) }) {
			return nil, worker.ErrSuspended
		}
	}
	return nil, context.Cause(ctx)
}

// Started returns the children that the handler has started, by name.
func (r *Run) Started() map[string]worker.Task {
	r.mu.Lock()
	defer r.mu.Unlock()
	tasks := map[string]worker.Task{}
	for name, c := range r.children {
		tasks[name] = c.task
	}
	return tasks
}

func (r *Run) begin(id string) *steps.Run {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.steps == nil {
		r.steps, r.children = map[string]*pb.Step{}, map[string]*child{}
	}
	var children []*pb.Input
	for _, c := range r.children {
		children = append(children, c.outcome)
	}
	save := func(s *pb.Save) (*pb.Saved, error) { return r.save(id, s), nil }
	return steps.NewRun(save, slices.Collect(maps.Values(r.steps)), children)
}

func (r *Run) save(parentID string, s *pb.Save) *pb.Saved {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, step := range s.GetSteps() {
		r.steps[step.GetName()] = step
	}
	saved := &pb.Saved{}
	for _, c := range s.GetChildren() {
		id, t := parentID+":"+c.GetName(), c.GetTask()
		r.children[c.GetName()] = &child{outcome: &pb.Input{Name: c.GetName(), TaskId: id}, task: worker.Task{
			ID: id, Function: t.GetFunction(), Payload: t.GetPayload(), Metadata: t.GetMetadata(), Key: t.GetKey(), Priority: int(t.GetPriority()),
		}}
		saved.Children = append(saved.Children, &pb.Enqueued{TaskId: id})
	}
	return saved
}

// endWait reports whether it could end a wait. The handler does not run meanwhile.
func (r *Run) endWait(ctx context.Context, w *pb.Suspend) bool {
	if name := w.GetSleepName(); name != "" {
		r.steps[name] = &pb.Step{Name: name, Slept: true}
	}
	all := true
	for _, name := range w.GetChildren() {
		ended := r.children[name].finish(ctx, r.Children)
		if ended && w.GetAny() {
			return true
		}
		all = all && ended
	}
	return all
}

// finish runs the child, and reports whether it has ended.
func (c *child) finish(ctx context.Context, handlers worker.Handlers) bool {
	h := handlers[c.task.Function]
	if ended := c.outcome.GetState() != pb.TaskState_TASK_STATE_UNSPECIFIED; ended || h == nil {
		return ended
	}
	ctx, _ = Context(ctx) // its output is not its parent's
	c.run.Children = handlers
	result, err := c.run.Call(ctx, h, c.task)
	switch {
	case errors.Is(err, worker.ErrSuspended):
		return false
	case err != nil:
		combined := failure.Combine(err)
		c.outcome.State, c.outcome.Failure = pb.TaskState_TASK_STATE_FAILED, combined.Failure()
	default:
		c.outcome.State, c.outcome.Result = pb.TaskState_TASK_STATE_SUCCEEDED, result
	}
	return true
}
