package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/worker"
)

func (s *site) send(value string) {
	s.Helper()
	s.ok(errorOf(s.Send(s.Context(), "run", client.Signal{Name: "message", Value: []byte(value)})))
}

func wantReason(s *site, err error, reason string) {
	s.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != reason || errors.Is(err, client.ErrFateUnknown) {
		s.Errorf("got %v; want %s", err, reason)
	}
}

// transcribe returns the messages until none comes for two minutes.
func transcribe(ctx context.Context, _ worker.Task) ([]byte, error) {
	var texts []string
	for ctx := worker.WithWaitTimeout(ctx, 2*time.Minute); ; {
		text, err := worker.ReceiveJSON[string](ctx, fmt.Sprint("message/", len(texts)), "message")
		switch {
		case errors.Is(err, worker.ErrInvalidValue):
			text = "?"
		case errors.Is(err, worker.ErrWaitTimeout):
			return []byte(strings.Join(texts, " ")), nil
		case err != nil:
			return nil, err
		}
		texts = append(texts, text)
	}
}

func TestReceive_EarlyLateAndInvalidSignals_AreTakenOnceInOrder(t *testing.T) {
	atSite(t, func(s *site) {
		s.begin("")
		s.send(`"early"`)
		s.send(`7`)
		s.send(`null`)
		s.work(worker.Handlers{"run": transcribe}, worker.Options{})
		time.Sleep(time.Minute)
		if info := s.info(); fmt.Sprint(info.AwaitedSignals, len(info.Signals), info.UnreadSignals) != "[message] 3 0" {
			s.Errorf("got %+v", info)
		}
		for i := range 2 {
			sent, err := s.SendJSON(s.Context(), "run", client.Signal{Name: "message", ID: "mine"}, "late")
			if err != nil || sent != (client.Sent{ID: "mine", Existed: i == 1}) {
				s.Errorf("got %+v, %v", sent, err)
			}
		}
		_, err := s.SendJSON(s.Context(), "run", client.Signal{Name: "message", ID: "mine"}, "other")
		wantReason(s, err, "SIGNAL_ID_CONFLICT")
		s.wantResult("early ? ? late")
		wantReason(s, errorOf(s.Send(s.Context(), "run", client.Signal{Name: "message"})), "TASK_FINISHED")
		wantReason(s, errorOf(s.Send(s.Context(), "other", client.Signal{Name: "message"})), "TASK_NOT_FOUND")
		wantReason(s, errorOf(s.Send(s.Context(), "run", client.Signal{Name: "\xff"})), "SIGNAL_NAME")
	})
}

func TestReceive_SignalComesWhileTheHandlerLingers_IsTakenInThatPass(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			return errorOf(worker.Receive(ctx, "a", "message"))
		}), worker.Options{})
		s.begin("")
		time.Sleep(300 * time.Millisecond)
		s.send("")
		if o := s.wantResult("ok"); o.Attempt != 1 {
			s.Errorf("the handler ran %d times", o.Attempt)
		}
	})
}

func TestReceive_IsCancelled_TakesNoSignal(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(worker.Handlers{"run": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			cancelled, cancel := context.WithCancel(ctx)
			cancel()
			if _, err := worker.Receive(cancelled, "a", "message"); !errors.Is(err, context.Canceled) {
				return nil, fmt.Errorf("the first receive: %w", err)
			}
			return worker.Receive(ctx, "b", "message")
		}}, worker.Options{})
		s.begin("")
		s.send("one")
		s.wantResult("one")
	})
}

func TestCloseInbox_MoreThanAMessageHolds_ReturnsAllInEachPass(t *testing.T) {
	atSite(t, func(s *site) {
		const signals, size = 12, 400 << 10
		s.begin("")
		for i := range signals {
			s.send(strings.Repeat(fmt.Sprint(i%10), size))
		}
		s.work(runs(func(ctx context.Context) error {
			unread, err := worker.CloseInbox(ctx, "end")
			for i, signal := range unread {
				if string(signal.Value) != strings.Repeat(fmt.Sprint(i%10), size) {
					s.Errorf("the signal %d has another value", i)
				}
			}
			if err != nil || len(unread) != signals {
				return fmt.Errorf("got %d signals: %w", len(unread), err)
			}
			return worker.Sleep(ctx, "nap", time.Minute)
		}), worker.Options{})
		synctest.Wait()
		wantReason(s, errorOf(s.Send(s.Context(), "run", client.Signal{Name: "message"})), "INBOX_CLOSED")
		s.wantResult("ok")
	})
}
