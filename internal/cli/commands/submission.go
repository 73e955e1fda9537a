package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/border/textport/classiclog"
	"reparto/internal/cli"
)

// submission is one run of submit. A feeder goroutine reads payloads and submits them;
// the caller of run prints the outcomes. The window connects the two.
type submission struct {
	client  *client.Client
	task    client.Task // without payload and ID
	window  *window
	log     *slog.Logger
	debug   bool
	classic bool
	ownIDs  bool
	id      string
}

// maxPrinted is how many results are taken out of the window at a time.
const maxPrinted = 256

// errInput is the error of a payload that can't be submitted.
type errInput struct{ problem string }

func (e *errInput) Error() string { return e.problem }

// run returns the command's error. If run ends early, the feeder may remain blocked on
// standard input; it submits nothing more.
func (r *submission) run(ctx context.Context, payloads *payloads, show *printer) error {
	r.window.lockstep = r.classic // as the old client did
	r.log.Debug("submitting", "function", r.task.Function)
	fed := make(chan error, 1)
	go func() {
		fed <- r.feed(context.WithoutCancel(ctx), payloads)
		r.window.finish()
	}()
	halt := context.AfterFunc(ctx, r.window.stop)
	err := r.print(show)
	interrupted := !halt()
	r.window.stop()
	// Cancel the tasks in flight: their results are no longer needed.
	_ = r.client.Close() // the connection is not its own, so nothing can fail
	if r.classic && !cli.IsClosedOutput(err) {
		err = r.endClassic(show, err, interrupted)
	}
	switch {
	case cli.IsClosedOutput(err):
		return nil
	case interrupted:
		return cli.Exit(cli.Interrupted, nil)
	case err != nil:
		return err
	}
	if err := <-fed; err != nil {
		return fmt.Errorf("standard input: %w", err)
	}
	return nil
}

// feed submits payloads until there are no more or the window is stopped. Its ctx never
// ends: Close cancels all tasks at once.
func (r *submission) feed(ctx context.Context, payloads *payloads) error {
	for n := 1; ; n++ {
		payload, problem, err := payloads.next()
		if err != nil || payload == nil && problem == nil {
			return err
		}
		t := r.task
		t.Payload, t.ID = payload, r.taskID(n, payloads.single)
		number, ok := r.window.add(t.ID, len(payload))
		if !ok {
			return nil
		}
		if problem != nil {
			r.window.settle(number, client.Outcome{}, problem)
			continue
		}
		if r.debug {
			r.log.Debug("task sent", "task_id", t.ID, "payload", classiclog.Data(payload))
		}
		r.client.SubmitFunc(ctx, t, func(out client.Outcome, err error) { r.window.settle(number, out, err) })
	}
}

// taskID returns the ID for a task; empty lets the balancer make one. The old client made
// its own IDs and printed them.
func (r *submission) taskID(n int, single bool) string {
	switch {
	case r.ownIDs && single:
		return r.id
	case r.ownIDs:
		return numberedID(r.id, n)
	case r.classic:
		return classiclog.NewTaskID()
	}
	return ""
}

// print prints results in order until there are no more.
func (r *submission) print(show *printer) error {
	defer show.bar.Close()
	batch := make([]entry, 0, maxPrinted)
	for {
		var more bool
		if batch, more = r.window.next(batch[:0], false); more && len(batch) == 0 {
			// No outcome is ready: show those that are buffered.
			if err := show.flush(); err != nil {
				return err
			}
			batch, more = r.window.next(batch[:0], true)
		}
		if !more {
			break
		}
		for i := range batch {
			if err := r.printOne(show, &batch[i]); err != nil {
				return errors.Join(err, show.flush())
			}
		}
		clear(batch)
	}
	return show.finish()
}

// endClassic logs the end of a run as the old client did, and returns the command's error.
// A lost connection is then in the log, and its error has no message.
func (r *submission) endClassic(show *printer, err error, interrupted bool) error {
	if interrupted {
		r.log.Debug("interrupted")
	} else {
		if broken, ok := errors.AsType[*client.Error](err); ok {
			r.log.Debug("connection lost", "error", broken)
			err = cli.Exit(cli.NoConnection, nil)
		}
		r.log.Debug("summary", "results", show.summary, "omitted", show.omitted)
	}
	r.log.Debug("disconnected")
	return err
}

func (r *submission) printOne(show *printer, e *entry) error {
	if e.out.TaskID == "" {
		e.out.TaskID = e.id
	}
	if broken, ok := errors.AsType[*client.Error](e.err); ok {
		switch {
		case broken.Reason == string(reason.NoConnection), broken.Reason == string(reason.FateUnknown) && r.classic:
			// The remaining tasks would fail in the same way, and the old client ended here.
			return cli.Exit(cli.NoConnection, fmt.Errorf("the connection to the balancer is lost: %w", broken))
		case broken.Reason == string(reason.FateUnknown):
			inTermsOfFlags := *broken
			inTermsOfFlags.Message = "the connection to the balancer broke after the task was sent: it may have run, or not; with --idempotent it would be submitted again"
			e.err = &inTermsOfFlags
		}
	}
	if r.debug {
		result := classiclog.Data(e.out.Result)
		if e.err != nil {
			result = classiclog.Data("ERROR: " + e.err.Error())
		}
		r.log.Debug("result received", "task_id", e.out.TaskID, "result", result)
	}
	return show.result(e)
}
