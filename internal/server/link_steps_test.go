package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"reparto/client"
	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/link"
	"reparto/internal/test/testkit/memnet"
	"reparto/internal/wire/dial"
	"reparto/worker"
)

// meddler lets a test change each message of a balancer, and say how often it is sent.
type meddler struct {
	link.Connection
	copies func(*linkpb.Message) int
}

func (t meddler) Send(to string, body []byte) error {
	m := &linkpb.Message{}
	if err := proto.Unmarshal(body, m); err != nil {
		return err
	}
	copies := t.copies(m)
	body, err := proto.Marshal(m)
	for ; copies > 0 && err == nil; copies-- {
		err = t.Connection.Send(to, body)
	}
	return err
}

func (s *site) meddled(copies func(*linkpb.Message) int) Options {
	return Options{Store: "memory:", Link: Link{Transport: meddler{s.broker.Connect(new(memnet.Gate), func() bool { return false }), copies}}}
}

func sendOnce(*linkpb.Message) int { return 1 }

// loseSomeSaves loses each third message with a save, an answer to one, or a result. It repeats all others.
func loseSomeSaves() func(*linkpb.Message) int {
	n := 0
	return func(m *linkpb.Message) int {
		if len(m.GetResults().GetSaves())+len(m.GetResults().GetResults())+len(m.GetAssign().GetSaved()) > 0 {
			if n++; n%3 == 0 {
				return 0
			}
		}
		return 2
	}
}

// orderHandlers make a run with a step, a sleep and a child. effects counts the step and the child.
func orderHandlers(effects *atomic.Int32) worker.Handlers {
	return worker.Handlers{
		"order": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			price, err := worker.Step(ctx, "price", func(context.Context) (string, error) { effects.Add(1); return "40", nil })
			if err == nil {
				err = worker.Sleep(ctx, "rest", 5*time.Second)
			}
			if err != nil {
				return nil, err
			}
			return worker.Call(ctx, "pay", worker.ChildTask{Function: "pay", Payload: []byte(price)})
		},
		"pay": func(_ context.Context, t worker.Task) ([]byte, error) {
			effects.Add(1)
			return append([]byte("paid "), t.Payload...), nil
		},
	}
}

// runOrder returns the task order once it has finished.
func (b *linked) runOrder() client.TaskInfo {
	b.t.Helper()
	_, err := b.Enqueue(b.t.Context(), client.DurableTask{ID: "order", Function: "order", TTL: time.Minute})
	if err != nil {
		b.t.Fatal(err)
	}
	_, _ = b.Wait(b.t.Context(), "order") // Get has the outcome too
	info, err := b.Get(b.t.Context(), "order")
	if err != nil {
		b.t.Fatal(err)
	}
	return info
}

func TestLinkSteps_LostAndRepeatedMessages_EachEffectHappensOnce(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		a, b := s.balancer("a", s.meddled(loseSomeSaves())), s.balancer("b", s.meddled(loseSomeSaves()))
		if err := a.s.dispatch.SetFunctionLimits(t.Context(), "pay", task.FunctionLimits{Defaults: task.FunctionDefaults{MaxAttempts: 9}}); err != nil {
			t.Fatal(err)
		}
		var effects atomic.Int32
		b.work(orderHandlers(&effects), 1)
		if got := a.runOrder(); string(got.Result) != "paid 40" || effects.Load() != 2 || len(got.Attempts) > 3 || got.FailedAttempts+got.LostAttempts > 0 {
			t.Errorf("%d effects; the task is %+v", effects.Load(), got)
		}
		children, _, err := a.s.dispatch.ListTasks(t.Context(), task.Query{Function: "pay", Limit: 2})
		if err != nil || len(children) != 1 || children[0].MaxAttempts != 9 {
			t.Errorf("%+v, %v; want one child with the defaults of its owner", children, err)
		}
		_, err = a.Submit(t.Context(), client.Task{Function: "order"})
		if failed, is := errors.AsType[*client.TaskError](err); !is || failed.Reason != "NOT_DURABLE" {
			t.Errorf("a submitted task: %v", err)
		}
	})
}

func TestLinkSteps_WorkerMayNotSubmitTheChild_IsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		o := s.meddled(sendOnce)
		o.Auth = filepath.Join(t.TempDir(), "auth.yaml")
		token, err := dial.Token("secret-of-worker", siteAddress)
		rights := fmt.Appendf(nil, "principals: [{name: w, tokens: ['sha256:%x'], work: ['*'], submit: [mail]}]", sha256.Sum256([]byte("secret-of-worker")))
		if err := errors.Join(err, os.WriteFile(o.Auth, rights, 0o600)); err != nil {
			t.Fatal(err)
		}
		a, b := s.balancer("a", s.meddled(sendOnce)), s.balancer("b", o, token)
		var effects atomic.Int32
		b.work(orderHandlers(&effects), 1)
		if got := a.runOrder(); !strings.Contains(fmt.Sprint(got.Err), "MAY_NOT_SUBMIT") || effects.Load() != 1 {
			t.Errorf("%d effects; the task is %+v", effects.Load(), got)
		}
	})
}
