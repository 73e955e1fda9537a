package steps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// Step returns the value of a step. If there is none yet, it saves that of f.
func (r *Run) Step(ctx context.Context, name string, f func(context.Context) ([]byte, error)) (value []byte, err error) {
	err = r.call(ctx, step, []string{name}, func() error {
		if e, ok := r.lookup(name); ok {
			value = e.value
			return nil
		}
		_, depth := scopeOf(ctx)
		began, s := time.Now(), &scope{depth: depth + 1}
		value, err = s.run(ctx, f)
		if s.unwound.Load() || r.strayWait.Load() { // a value would come from a wait that is not over
			return ErrSuspended
		} else if err != nil {
			return err
		}
		return r.send(name, &pb.Save{Steps: []*pb.Step{{Name: name, Value: value, DurationMs: time.Since(began).Milliseconds()}}})
	})
	return value, err
}

// Checkpoint replaces the value of a checkpoint.
func (r *Run) Checkpoint(ctx context.Context, name string, value []byte) error {
	return r.call(ctx, checkpoint, []string{name}, func() error {
		return r.send(name, &pb.Save{Steps: []*pb.Step{{Name: name, Value: value, Replace: true}}})
	})
}

// Saved returns the value of a checkpoint or a step.
func (r *Run) Saved(name string) (value []byte, ok bool) {
	e, _ := r.lookup(name)
	return e.value, e.kind == checkpoint || e.kind == step
}

// Sleep returns nil if the sleep is over.
func (r *Run) Sleep(ctx context.Context, name string, d time.Duration) error {
	return r.call(ctx, sleep, []string{name}, func() error {
		if _, over := r.lookup(name); over {
			return nil
		}
		return r.send(name, &pb.Save{Wait: &pb.Suspend{SleepName: name, SleepMs: convert.Millis(max(d, 0))}})
	})
}

// Start starts those of the children that the task does not have. A wait, if any, is sent with them.
func (r *Run) Start(ctx context.Context, children []*pb.Child, wait *pb.Suspend) error {
	if len(children) > maxNames {
		return Misuse(children[maxNames].GetName(), reason.TooManySteps, fmt.Sprintf("a task has at most %d names: start children that each start a part", maxNames))
	}
	names := make([]string, len(children))
	for i, c := range children {
		names[i] = c.GetName()
	}
	return r.call(ctx, child, names, func() error {
		saves, err := r.batch(children)
		for i := 0; err == nil && i < len(saves); i++ {
			if i == len(saves)-1 {
				saves[i].Wait = wait
			}
			err = r.send(saves[i].GetChildren()[0].GetName(), saves[i])
		}
		return err
	})
}

// batch divides the new children into saves that each fit into a frame.
func (r *Run) batch(children []*pb.Child) (saves []*pb.Save, err error) {
	room := 0
	for _, c := range children {
		if r.Child(c.GetName()) != nil {
			continue
		}
		encoded, err := proto.Marshal(c) // otherwise it would break the stream
		if err != nil {
			return nil, Misuse(c.GetName(), reason.StepValueInvalid, "the child can't be encoded: "+err.Error())
		}
		weight := len(encoded) + childWeight
		if room -= weight; room < 0 {
			saves, room = append(saves, &pb.Save{}), frameWeight/2-weight
		}
		last := saves[len(saves)-1]
		last.Children = append(last.Children, c)
	}
	return saves, nil
}

// Child returns a child with its outcome, if that is known; nil if there is no such child.
func (r *Run) Child(name string) *pb.Input {
	e, _ := r.lookup(name)
	return e.child
}

// Finished reports whether the outcome of a child is known.
func (r *Run) Finished(name string) bool {
	return r.Child(name).GetState() != pb.TaskState_TASK_STATE_UNSPECIFIED
}

// Wait returns nil if all the children have finished, or with first, one of them.
func (r *Run) Wait(ctx context.Context, children []string, first bool) error {
	return r.call(ctx, child, nil, func() error {
		open := slices.DeleteFunc(slices.Clone(children), r.Finished)
		if len(open) == 0 || first && len(open) < len(children) {
			return nil
		}
		slices.Sort(open)
		return r.send(open[0], &pb.Save{Wait: &pb.Suspend{Children: slices.Compact(open), Any: first}})
	})
}

// send saves s, and keeps what the answer says. name is for an error.
func (r *Run) send(name string, s *pb.Save) error {
	answer, err := r.save(s)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.interrupted = err
		return err
	case answer.GetError() != nil:
		return refusal(name, answer.GetError())
	case len(answer.GetChildren()) != len(s.GetChildren()):
		return fmt.Errorf("%q: the balancer answered for %d of %d children", name, len(answer.GetChildren()), len(s.GetChildren()))
	}
	for _, saved := range s.GetSteps() {
		r.keepStep(saved)
		r.advanced = r.advanced || !saved.GetReplace()
	}
	for i, c := range answer.GetChildren() {
		if name := s.GetChildren()[i].GetName(); c.GetError() == nil {
			r.keepChild(&pb.Input{Name: name, TaskId: c.GetTaskId()})
			r.advanced = true
		} else if err == nil {
			err = refusal(name, c.GetError())
		}
	}
	if err != nil || s.GetWait() == nil {
		return err
	}
	if !answer.GetReady() {
		r.waits = append(r.waits, s.GetWait())
		return ErrSuspended
	}
	r.advanced = r.advanced || len(answer.GetInputs()) > 0
	for _, c := range answer.GetInputs() {
		r.keepChild(c)
	}
	return nil
}
