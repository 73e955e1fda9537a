package api_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"reparto/worker"
)

var errBank = errors.New("the bank does not answer")

// handle is the Go handler for all tasks of the generated workflow. The payload says what kind of task t is: "run PATH"
// is an ordinary child, "undo PATH" a compensating task, and "refund PATH" the child of a compensating task. Any other
// payload means the root task. PATH is the Path of the statement that has created the child or the compensating task,
// such as "item > charge".
func (s *shop) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	kind, path, _ := strings.Cut(string(t.Payload), " ")
	switch {
	case kind == "undo" && s.forEndUser:
		return worker.Call(ctx, "refund", worker.ChildTask{
			Function: "ask", Payload: []byte("refund " + path), Delay: 2 * time.Second,
		})
	case kind == "undo", kind == "refund":
		s.report(shopEvent{Kind: "undo", Path: path})
		return nil, nil
	case kind != "run":
		path = ""
	}
	program := s.report(shopEvent{Kind: "begin", Path: path, Key: t.ID}).Program
	err := s.runAll(ctx, program)
	if err == nil {
		s.report(shopEvent{Kind: "finish", Path: path})
	}
	hidesStep := s.forEndUser && len(program)%2 == 1
	if hidesStep && hasFailed(err) {
		return nil, errors.New("please try later")
	}
	return nil, err
}

func (s *shop) runAll(ctx context.Context, program []statement) error {
	for _, each := range program {
		if err := s.run(ctx, each); err != nil {
			return err
		}
	}
	return nil
}

func (s *shop) run(ctx context.Context, x statement) error {
	switch x.Kind {
	case "pay":
		o := worker.StepOptions{Attempts: x.Attempts, Backoff: 2 * time.Second}
		return s.outcome(x, worker.DoWith(ctx, x.Name, o, func(ctx context.Context) error { return s.callBank(ctx, x) }))
	case "child":
		_, err := worker.Call(ctx, x.Name, s.childTask("run", x))
		return s.outcome(x, err)
	case "fallback":
		if err := s.runAll(ctx, x.First); !hasFailed(err) {
			return err
		}
		s.report(shopEvent{Kind: "handled", Path: x.First[0].Path})
		return s.runAll(ctx, x.Then)
	case "batch":
		return s.runBatch(ctx, x)
	case "parallel":
		var first, second error
		var branches sync.WaitGroup
		branches.Go(func() { first = s.runAll(ctx, x.First) })
		branches.Go(func() { second = s.runAll(ctx, x.Then) })
		branches.Wait()
		return cmp.Or(first, second)
	case "undo":
		err := worker.OnAbort(ctx, x.Name, s.childTask("undo", x))
		if err == nil {
			s.report(shopEvent{Kind: "registered", Path: x.Path})
		}
		return err
	case "status":
		return worker.Checkpoint(ctx, x.Name, 1)
	}
	_, err := worker.Receive(worker.WithWaitTimeout(ctx, time.Second), x.Name, "nudge")
	if errors.Is(err, worker.ErrWaitTimeout) {
		return nil
	}
	return err
}

func (s *shop) childTask(kind string, x statement) worker.ChildTask {
	return worker.ChildTask{
		Function: x.Function, Payload: []byte(kind + " " + x.Path), MaxAttempts: 1,
		Retention: s.retention, FailedRetention: s.retention,
	}
}

func (s *shop) callBank(ctx context.Context, x statement) error {
	if err := s.runAll(ctx, x.First); err != nil {
		return err
	}
	time.Sleep(time.Duration(x.Millis) * time.Millisecond)
	key, err := worker.StepKey(ctx)
	if !s.report(shopEvent{Kind: "pay", Path: x.Path, Key: key}).Paid {
		return fmt.Errorf("%s: %w", x.Name, errBank)
	}
	return err
}

func (s *shop) runBatch(ctx context.Context, x statement) (failure error) {
	var children []worker.ChildTask
	for _, child := range x.First {
		children = append(children, s.childTask("run", child))
	}
	started, err := worker.StartAll(ctx, x.Name, children)
	if err != nil {
		return err
	}
	var failed []string
	for i, child := range started {
		_, err := child.Result(ctx)
		if hasFailed(s.outcome(x.First[i], err)) {
			failure, failed = cmp.Or(failure, err), append(failed, x.First[i].Path)
		} else if err != nil {
			return err
		}
	}
	if len(x.Then) > 0 {
		for _, path := range failed {
			s.report(shopEvent{Kind: "handled", Path: path})
		}
	}
	return cmp.Or(s.runAll(ctx, x.Then), failure)
}

// outcome records whether x, a statement of the generated workflow, has succeeded or failed, so that the test can
// compare that with the retry plan. It returns err unchanged.
func (s *shop) outcome(x statement, err error) error {
	if err == nil {
		s.report(shopEvent{Kind: "value", Path: x.Path})
	} else if hasFailed(err) {
		s.report(shopEvent{Kind: "error", Path: x.Path})
	}
	return err
}

func hasFailed(err error) bool {
	_, ofChild := errors.AsType[*worker.ChildError](err)
	return ofChild || errors.Is(err, errBank)
}
