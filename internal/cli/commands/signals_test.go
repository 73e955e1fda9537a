package commands

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/worker"
)

// chat registers a clean-up, and returns its first two messages.
func chat(ctx context.Context, _ worker.Task) ([]byte, error) {
	if err := worker.OnAbort(ctx, "close", worker.ChildTask{Function: "echo"}); err != nil {
		return nil, err
	}
	first, err := worker.Receive(ctx, "turn/1", "message")
	if err != nil {
		return nil, err
	}
	second, err := worker.Receive(worker.WithWaitTimeout(ctx, time.Hour), "turn/2", "message")
	return append(first, second...), err
}

func TestSend_Signals_ReachTheHandlerAndAreShown(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"chat": chat})
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "c", "chat", "x")
	b.want(t, cli.OK, `m1\n`, "send", "--id", "m1", "c", "message", "hello")
	b.want(t, cli.OK, `\{"task_id":"c","name":"message","signal_id":"m1","existed":true}\n`,
		"send", "--id", "m1", "--output", "json", "c", "message", "hello")
	b.want(t, cli.Failed, `.*and another value.*`, "send", "--id", "m1", "c", "message", "other")
	b.want(t, cli.Usage, `.*--id is empty.*`, "send", "--id", "", "c", "message")
	b.want(t, cli.Failed, `client send: nothing: .*`, "send", "nothing", "message")
	b.want(t, cli.OK, `[0-9a-f-]{36}\n`, "send", "c", "ping")

	b.await(t, "It waits for turn/2, with a timeout.", "explain", "c")
	b.want(t, cli.OK, `.*\nawaits signal +message\nsignals +2, 1 unread\n.*\nturn/1 +receive [^\n]* signal message\n`+
		`.*\nmessage +m1 [^\n]* turn/1 +hello \(5 bytes\)\nping [^\n]*\(unread\).*`, "get", "c")
	b.want(t, cli.OK, `.*"taken_by":"turn/1".*"unread_signals":1,"awaited_signals":\["message"\].*`,
		"get", "--output", "json", "c")
	for _, line := range []string{
		`echo \(close\) [^\n]* clean-up`, `receive turn/1 +SUCCEEDED [^\n]* signal message`,
		`signal ping +UNREAD`, `signal message +WAITING`,
	} {
		b.want(t, cli.OK, `.*─ `+line+`.*`, "tree", "c")
	}
	b.want(t, cli.OK, `.*"kind":"receive","name":"turn/1"[^}]*"signals":\["message"\].*`, "tree", "--output", "json", "c")

	if code, _, note := b.asked(t, " world\n", "send", "c", "message", "-"); code != cli.OK {
		t.Fatalf("from standard input: exit code %d, %q", code, note)
	}
	b.want(t, cli.OK, `hello world\n`, "wait", "c")
	b.await(t, "clean-up, not needed", "tree", "c")
	b.want(t, cli.Failed, `client send: c: .*`, "send", "c", "message", "late")
}

func TestRetry_From_RepeatsThatStep(t *testing.T) {
	var reserved atomic.Int32
	b := startBalancer(t, worker.Handlers{"order": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		n, err := worker.Step(ctx, "reserve", func(context.Context) (int32, error) { return reserved.Add(1), nil })
		if err == nil && n == 1 {
			err = errors.New("the first reservation is void")
		}
		return []byte("done"), err
	}})
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "--id", "o", "order", "x")
	b.want(t, cli.Failed, `.*nothing under the name.*`, "retry", "o", "--from", "nothing")
	b.want(t, cli.OK, `o [A-Z]+\n.*new idempotency keys.*: reserve\n`, "retry", "o", "--from", "reserve")
	b.want(t, cli.OK, `done\n`, "wait", "o")
}

func TestRetry_MalformedSignalInALaterLife_IsDropped(t *testing.T) {
	b := startBalancer(t, worker.Handlers{
		"undo": func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("stuck") },
		"chat": func(ctx context.Context, task worker.Task) ([]byte, error) {
			if string(task.Payload) == "first" {
				return nil, worker.BeginAgain(ctx, []byte("second"))
			}
			err := errors.Join(worker.OnAbort(ctx, "close", worker.ChildTask{Function: "undo"}),
				worker.Do(ctx, "greet", func(context.Context) error { return nil }))
			if err != nil {
				return nil, err
			}
			text, err := worker.ReceiveJSON[string](ctx, "turn", "message")
			return []byte(text), err
		},
	})
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "c", "chat", "first")
	b.want(t, cli.OK, `.*`, "send", "c", "message", "{")
	b.await(t, `"close"`, "explain", "c")
	b.want(t, cli.OK, `.*begun again +1 time.*second.*`, "get", "c")
	b.want(t, cli.OK, `.*1 run with clean-ups.*`, "retry", "--all", "--function", "chat")
	b.want(t, cli.Usage, `.*needs --from.*`, "retry", "c", "--drop-signal")
	b.want(t, cli.OK, `.*may have undone: greet\n.*`, "retry", "c", "--from", "turn", "--drop-signal")
	b.want(t, cli.OK, `.*`, "send", "c", "message", `"hello"`)
	b.want(t, cli.OK, `hello\n`, "wait", "c")
}
