package godriver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/lab/conformance/script"
	"reparto/worker"
)

func (d *driver) start(ctx context.Context, op script.Op) error {
	creds, err := transport(op.Connection)
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(op.Balancer, append(worker.DialOptions(creds), token(op.Connection))...)
	if err != nil {
		return err
	}
	handlers := worker.Handlers{}
	for _, name := range op.Functions {
		handlers[name] = d.handle
		if policy, has := policies[name]; has {
			handlers[name] = policy.Wrap(d.handle)
		}
	}
	go func() {
		exit := script.Event{Ev: "exit"}
		err := worker.Run(ctx, conn, handlers, worker.Options{
			ID: op.ID, Slots: op.Slots, Prefetch: op.Prefetch, DrainTimeout: duration(op.DrainTimeoutMs), Log: d.log,
		})
		if err = errors.Join(err, conn.Close()); err != nil {
			exit.Error = err.Error()
		}
		d.emit(exit)
	}()
	return nil
}

func (d *driver) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	released, release := context.WithCancel(context.WithoutCancel(ctx))
	d.releases.Store(t.ID, release)
	d.emit(script.Event{Ev: "begin", Task: t.ID, Attempt: t.Attempt})
	defer func() {
		end := script.Event{Ev: "end", Task: t.ID}
		if cause := context.Cause(ctx); cause != nil {
			end.Cause = cause.Error()
		}
		d.emit(end)
	}()
	return d.act(ctx, t, released.Done())
}

func (d *driver) act(ctx context.Context, t worker.Task, released <-chan struct{}) ([]byte, error) {
	var a script.Action
	if err := json.Unmarshal(t.Payload, &a); err != nil {
		return nil, err
	}
	switch a.Do {
	case "return":
	case "big":
		return bytes.Repeat([]byte("x"), a.N), nil
	case "echo_metadata":
		return json.Marshal(t.Metadata)
	case "echo_inputs":
		return echoInputs(t.Inputs), nil
	case "echo_task":
		return fmt.Appendf(nil, "%s/%d", t.Key, t.Priority), nil
	case "caused":
		return nil, fmt.Errorf("%s: %w", a.Message, errors.New(a.Value))
	case "fail":
		return nil, worker.Fail(a.Reason, errors.New(a.Message))
	case "retry":
		return nil, worker.Retry(errors.New(a.Message), duration(a.AfterMs))
	case "typed":
		return nil, fmt.Errorf("%s: %w", a.Message, ExamError{})
	case "snooze":
		return nil, worker.Snooze(duration(a.AfterMs))
	case "panic":
		panic(a.Message)
	case "bad_text":
		panic("\xff")
	case "emit":
		if err := d.emitItems(ctx, t.ID, a); err != nil || !a.Hang {
			return []byte(a.Value), err
		}
		return hang(ctx, a, released)
	case "progress":
		worker.ReportProgress(ctx, float64(a.N), a.Message)
		return hang(ctx, a, released)
	case "hang":
		return hang(ctx, a, released)
	case "run":
		return d.newRun(t.ID, released).calls(ctx, a.Calls)
	case "handler":
		return (&handler{driver: d, task: t.ID}).run(ctx, a.Calls)
	case "unprintable":
		return nil, unprintableError{}
	case "program":
		return nil, d.runProgram(ctx, t.ID)
	case "ignore_cancel":
		<-released
	case "block":
		for _, err := os.Stat(a.File); err != nil; _, err = os.Stat(a.File) {
			time.Sleep(10 * time.Millisecond)
		}
	default:
		return nil, fmt.Errorf("unknown action %q", a.Do)
	}
	return []byte(a.Value), nil
}

// runProgram runs cat, which ends at the latest with the driver, since its input ends then.
func (d *driver) runProgram(ctx context.Context, task string) error {
	cmd := exec.CommandContext(ctx, "cat")
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	d.emit(script.Event{Ev: "program", Task: task, N: float64(cmd.Process.Pid)})
	return cmd.Wait()
}

// ExamError is the error of the action typed.
type ExamError struct{}

func (ExamError) Error() string { return "an error of the exam" }

func hang(ctx context.Context, a script.Action, released <-chan struct{}) ([]byte, error) {
	select {
	case <-released:
		return []byte(a.Value), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func echoInputs(inputs []worker.Input) []byte {
	parts := make([]string, len(inputs))
	for i, in := range inputs {
		if parts[i] = in.ID + "=" + string(in.Result); in.Failure != nil {
			parts[i] += in.Failure.Reason
		}
	}
	return []byte(strings.Join(parts, ","))
}
