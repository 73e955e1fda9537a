package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/workertest"
)

// spell adds each message to its payload in a life of its own, until "end" comes. It notes the keys of its steps.
func spell(keys map[string]bool) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		signal, err := worker.ReceiveAny(ctx, "next", "end", "message")
		if err != nil || signal.Name == "end" {
			return t.Payload, err
		}
		text, err := worker.Step(ctx, "add", func(ctx context.Context) (string, error) {
			key, err := worker.StepKey(ctx)
			keys[key] = true
			if string(signal.Value) == "?" {
				return "", worker.Fail("MALFORMED", errDown)
			}
			return string(t.Payload) + string(signal.Value), err
		})
		if err != nil {
			return nil, err
		}
		_ = worker.BeginAgain(ctx, []byte(text))
		return []byte("swallowed"), nil
	}
}

func letter(value string) worker.Signal {
	return worker.Signal{Name: "message", ID: value, Value: []byte(value)}
}

func TestBeginAgain_RepeatedAndMalformedSignals_CountOnce(t *testing.T) {
	atSite(t, func(s *site) {
		keys := map[string]bool{}
		s.work(worker.Handlers{"run": spell(keys)}, worker.Options{})
		for value := range strings.SplitSeq("aba?", "") {
			s.begin(">") // a repeat, although the payload has changed since
			s.ok(errorOf(s.Send(s.Context(), "run", client.Signal(letter(value)))))
		}
		s.wantFailure("MALFORMED", "")
		_, _, err := s.RetryTaskWith(s.Context(), "run", client.RetryOptions{From: "next", DropSignal: true})
		s.ok(err)
		s.send("c")
		s.signal("end")
		if s.wantResult(">abc"); len(keys) != 4 || s.info().BegunAgain != 3 {
			t.Errorf("got the keys %v and %+v", keys, s.info())
		}
	})
}

func TestBeginAgain_InTheFake_BehavesAlike(t *testing.T) {
	keys, run := map[string]bool{}, workertest.Run{CheckReplay: t}
	call := func() ([]byte, error) { return run.Call(t.Context(), spell(keys), worker.Task{Payload: []byte(">")}) }
	for value := range strings.SplitSeq("aba?", "") {
		err := errors.Join(run.Send(letter(value)), errorOf(call()))
		if errors.Is(err, errDown) != (value == "?") {
			t.Fatalf("%s: %v", value, err)
		}
	}
	err := errors.Join(run.DropSignal("next"), run.Send(letter("c")), run.Send(worker.Signal{Name: "end"}))
	if err != nil {
		t.Fatal(err)
	}
	run.MaxLives = 1
	if _, err := call(); !errors.Is(err, worker.ErrSuspended) {
		t.Fatalf("after the last life that is allowed: %v", err)
	}
	result, err := call()
	times, _ := run.BegunAgain()
	if got := fmt.Sprintln(string(result), err, len(keys), times); got != ">abc <nil> 4 3\n" {
		t.Error(got)
	}
}

func TestBeginAgain_Misused_FailsWithTheCause(t *testing.T) {
	for reason, misuse := range map[string]func(context.Context) error{
		"PAYLOAD_TOO_LARGE":  func(ctx context.Context) error { return worker.BeginAgain(ctx, make([]byte, 1<<20+1)) },
		"STEP_VALUE_INVALID": func(ctx context.Context) error { return worker.BeginAgainJSON(ctx, ctx.Done()) },
		"INVALID_STEP": func(ctx context.Context) error {
			return worker.Do(ctx, "s", func(ctx context.Context) error { return worker.BeginAgain(ctx, nil) })
		},
	} {
		atSite(t, func(s *site) {
			s.work(runs(misuse), worker.Options{})
			s.begin("")
			s.wantFailure(reason, "BeginAgain")
		})
	}
}
