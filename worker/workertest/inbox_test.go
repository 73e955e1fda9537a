package workertest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/worker"
)

func wantRefusal(t *testing.T, err error, reason string) {
	t.Helper()
	if e, ok := errors.AsType[*worker.StepError](err); !ok || e.Reason != reason {
		t.Errorf("got %v; want %s", err, reason)
	}
}

func message(id, value string) worker.Signal {
	return worker.Signal{Name: "message", ID: id, Value: []byte(value)}
}

func TestRun_SignalsAndTimeouts_FollowItsClock(t *testing.T) {
	h := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		var got []string
		for turn := range 3 {
			value, err := worker.Receive(worker.WithWaitTimeout(ctx, time.Hour), fmt.Sprint(turn), "message")
			if errors.Is(err, worker.ErrWaitTimeout) {
				value = []byte("none")
			} else if err != nil {
				return nil, err
			}
			got = append(got, string(value))
		}
		unread, err := worker.CloseInbox(ctx, "end")
		if err == nil {
			_, err = worker.Call(worker.WithWaitTimeout(ctx, time.Minute), "ask", worker.ChildTask{Function: "ask"})
		}
		if !errors.Is(err, worker.ErrWaitTimeout) {
			return nil, err
		}
		return fmt.Appendf(nil, "%v %s", got, unread), nil
	}
	run := Run{CheckReplay: t}
	waits := func(signals ...worker.Signal) {
		t.Helper()
		for _, s := range signals {
			if err := run.Send(s); err != nil {
				t.Fatal(err)
			}
		}
		if result, err := run.Call(t.Context(), h, worker.Task{}); !errors.Is(err, worker.ErrSuspended) {
			t.Fatalf("got %q, %v; want a suspension", result, err)
		}
	}
	waits(message("a", "one"), message("a", "one"))
	wantRefusal(t, run.Send(message("a", "other")), "SIGNAL_ID_CONFLICT")
	wantRefusal(t, run.Send(worker.Signal{}), "SIGNAL_NAME")
	run.Advance(59 * time.Minute)
	waits()
	run.Advance(time.Minute)
	waits()
	waits(message("b", "two"), message("c", "three"))
	wantRefusal(t, run.Send(message("", "")), "INBOX_CLOSED")
	run.Advance(time.Minute)
	result, err := run.Call(t.Context(), h, worker.Task{})
	if want := "[one none two] [{message three c}]"; err != nil || string(result) != want || run.Unread() != nil {
		t.Errorf("got %q, %v and the unread signals %v; want %q", result, err, run.Unread(), want)
	}
	wantRefusal(t, run.Send(message("", "")), "TASK_FINISHED")
}

func TestRun_TaskWithACleanUpEnds_RunsItAndContinuesOnlyFromAName(t *testing.T) {
	var effects []string
	outage := errors.New("down")
	h := asHandler(func(ctx context.Context) error {
		if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"}); err != nil {
			return err
		}
		value, err := worker.Receive(ctx, "order", "message")
		if err != nil {
			return err
		}
		options := worker.StepOptions{Attempts: 3}
		return errorOf(worker.StepWith(ctx, "charge", options, func(ctx context.Context) (int, error) {
			effects = append(effects, "charge "+string(value))
			return 1, errors.Join(worker.Emit(ctx, fmt.Append(nil, len(effects))), outage)
		}))
	})
	release := func(_ context.Context, t worker.Task) ([]byte, error) {
		effects = append(effects, "release after "+t.Inputs[0].Failure.State)
		return nil, nil
	}
	run := Run{CheckReplay: t, Children: worker.Handlers{"release": release}}
	ctx, out := Context(t.Context())
	call := func() error { return errorOf(run.Call(ctx, h, worker.Task{})) }
	if err := call(); !errors.Is(err, worker.ErrSuspended) || run.Cancel(ctx) != nil {
		t.Fatal(err)
	}
	wantRefusal(t, call(), "CLEAN_UP_BEGUN")
	wantRefusal(t, run.RetryFrom("typo"), "STEP_NOT_FOUND")
	if err := errors.Join(run.RetryFrom("undo"), run.Send(message("", "7"))); err != nil || !errors.Is(call(), outage) {
		t.Fatal(err, effects)
	}
	outage = nil
	if err := run.RetryFrom("order"); err != nil || len(run.Unread()) != 1 || call() != nil {
		t.Fatal(err, effects)
	}
	want := "release after CANCELLED, charge 7, charge 7, charge 7, release after FAILED, charge 7"
	if got := strings.Join(effects, ", "); got != want || string(out.Data()) != "6" {
		t.Errorf("got %q with the output %q; want %q and 6", got, out.Data(), want)
	}
}

func TestCheckReplay_NameOfAReceiveChanges_IsReported(t *testing.T) {
	var got reports
	passes := 0
	run := Run{CheckReplay: &got}
	err := errors.Join(run.Send(message("", "")), errorOf(run.Call(t.Context(), asHandler(func(ctx context.Context) error {
		passes++
		return errorOf(worker.Receive(ctx, fmt.Sprint("turn/", passes), "message"))
	}), worker.Task{})))
	if err != nil || len(got) != 1 || !strings.Contains(got[0], `the receive "turn/2"`) {
		t.Errorf("got %v and %q", err, got)
	}
}

func TestRun_ResultsExceedTheLimit_FailOnlyThoseChildren(t *testing.T) {
	large := make([]byte, 3<<20)
	returnLarge := func(context.Context, worker.Task) ([]byte, error) { return large, nil }
	run := Run{Children: worker.Handlers{"large": returnLarge}}
	_, err := run.Call(t.Context(), asHandler(func(ctx context.Context) (err error) {
		for i := 0; err == nil && i < 50; i++ {
			_, err = worker.Call(ctx, fmt.Sprint(i), worker.ChildTask{Function: "large", OmitResult: i < 10})
		}
		return err
	}), worker.Task{})
	if e, ok := errors.AsType[*worker.ChildError](err); !ok || e.Name != "31" || e.Reason != "RESULT_TOO_LARGE" {
		t.Errorf("got %v", err)
	}
}
