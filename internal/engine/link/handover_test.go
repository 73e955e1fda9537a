package link

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestTask_NoWorkerHere_RunsAtPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 2, takes(time.Millisecond, "done"), "f")
		meet()
		c, began := newClient(), time.Now()
		a.submit(t, c, 1, newTask("f"))
		o := c.succeeded(t, 1, "done")
		if o.WorkerID != "w" || o.Attempt != 1 {
			t.Errorf("the outcome is of worker %q, attempt %d; want w, 1", o.WorkerID, o.Attempt)
		}
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("the task took %v", took)
		}
	})
}

func TestTask_HandedOver_KeepsContentAndLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		meet()
		c, tk := newClient(), newTask("f")
		tk.ID, tk.OwnID, tk.AttemptTimeout = "mine", true, time.Minute
		tk.Payload, tk.Metadata = []byte("payload"), map[string]string{"k": "v", task.TraceParent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
		tk.Fingerprint = tk.Content()
		a.submit(t, c, 1, tk)
		got := w.task(t, 0)
		if got.TaskID != "mine" || got.Function != "f" || string(got.Payload) != "payload" || got.Attempt != 1 || !maps.Equal(got.Metadata, tk.Metadata) {
			t.Errorf("the worker got %+v, want task %+v", got, tk)
		}
		if late := got.Deadline.Sub(tk.Deadline); late < 0 || late > 10*time.Millisecond {
			t.Errorf("the deadline is %v later at the worker", late)
		}
		if limit := time.Until(got.Deadline.Add(-got.AttemptMargin)); limit < 59*time.Second || limit > 61*time.Second {
			t.Errorf("the attempt ends in %v, want 1m", limit)
		}
		w.answer(got, "done")
		c.succeeded(t, 1, "done")
	})
}

// TestTasks_Large_PassBothWays: more than fits into one message.
func TestTasks_Large_PassBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		largest := 0
		n.watch(func(_, _ string, m *linkpb.Message) { largest = max(largest, proto.Size(m)) })
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 20, func(a dispatch.Assignment) dispatch.Result {
			time.Sleep(time.Second) // so that all end together
			return dispatch.Result{Output: a.Payload}
		}, "f")
		meet()
		c := newClient()
		for i := range 20 {
			tk := newTask("f")
			tk.Payload = []byte(strings.Repeat(fmt.Sprint(i%10), 300_000))
			a.submit(t, c, uint64(i), tk)
		}
		for i := range 20 {
			c.succeeded(t, uint64(i), strings.Repeat(fmt.Sprint(i%10), 300_000))
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if largest > dispatch.MaxFrameBytes+10_000 {
			t.Errorf("the largest message had %d bytes, want at most 1 MiB of tasks", largest)
		}
	})
}

// TestTask_Ended_WorkerAtPeerLearnsReason: the reason is the one that a worker here would
// get.
func TestTask_Ended_WorkerAtPeerLearnsReason(t *testing.T) {
	for _, c := range []struct {
		reason string
		end    func(t *testing.T, a *node, c *client)
	}{
		{task.CancelClientGone, func(t *testing.T, a *node, c *client) {
			a.Abandon(c, a.submit(t, c, 1, newTask("f")))
		}},
		{task.CancelDeadline, func(t *testing.T, a *node, c *client) {
			tk := newTask("f")
			tk.Deadline = time.Now().Add(3 * time.Second)
			a.submit(t, c, 1, tk)
			if o := c.outcome(t, 1); o.State != task.Expired || !o.WasRunning {
				t.Errorf("the outcome is %+v, want EXPIRED while it ran", o)
			}
		}},
		{task.CancelAttemptTimeout, func(t *testing.T, a *node, c *client) {
			tk := newTask("f")
			tk.AttemptTimeout, tk.MaxAttempts = time.Second, 1
			a.submit(t, c, 1, tk)
			if o := c.outcome(t, 1); o.State != task.Failed || o.Failure.Reason != task.ReasonAttemptTimeout {
				t.Errorf("the outcome is %+v %+v, want ATTEMPT_TIMEOUT", o, o.Failure)
			}
		}},
		{task.ReasonCancelled, func(t *testing.T, a *node, _ *client) {
			a.enqueue(t, "t1")
			time.Sleep(time.Second)
			if _, err := a.CancelTask(t.Context(), "t1"); err != nil {
				t.Error(err)
			}
		}},
	} {
		t.Run(c.reason, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork()
				a, b := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
				w := b.work(t, "w", 1, nil, "f")
				meet()
				clients := newClient()
				go func() { w.task(t, 0) }()
				c.end(t, a, clients)
				time.Sleep(100 * time.Millisecond)
				w.mu.Lock()
				defer w.mu.Unlock()
				if len(w.cancels) != 1 || w.cancels[0].Reason != c.reason || w.cancels[0].Token != w.got[0].Token {
					t.Errorf("the worker got the cancellations %+v, want one for %s", w.cancels, c.reason)
				}
			})
		})
	}
}

// TestTask_AttemptTimedOutAtPeer_LateResultCounts: as that of a worker here would.
func TestTask_AttemptTimedOutAtPeer_LateResultCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		slow := b.work(t, "slow", 1, nil, "f")
		meet()
		c, tk := newClient(), newTask("f")
		tk.AttemptTimeout = time.Second
		a.submit(t, c, 1, tk)
		first := slow.task(t, 0)
		other := b.work(t, "other", 1, nil, "f")
		other.task(t, 0) // the second attempt
		slow.answer(first, "late")
		if o := c.succeeded(t, 1, "late"); o.Attempt != 1 || o.WorkerID != "slow" {
			t.Errorf("the outcome is of worker %q, attempt %d; want slow, 1", o.WorkerID, o.Attempt)
		}
		time.Sleep(100 * time.Millisecond)
		other.mu.Lock()
		defer other.mu.Unlock()
		if len(other.cancels) != 1 || other.cancels[0].Reason != task.CancelSuperseded {
			t.Errorf("the second worker got the cancellations %+v, want one for SUPERSEDED", other.cancels)
		}
	})
}

func TestTask_FailsAtPeer_FollowsItsRetryPolicyHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 1, func(a dispatch.Assignment) dispatch.Result {
			return dispatch.Result{Failure: &task.Failure{Reason: "BROKEN", Message: fmt.Sprint("attempt ", a.Attempt), Retry: true}}
		}, "f")
		meet()
		c := newClient()
		a.submit(t, c, 1, newTask("f"))
		if o := c.outcome(t, 1); o.State != task.Failed || o.Failure.Reason != "BROKEN" || o.Failure.Message != "attempt 3" || o.Attempt != 3 {
			t.Errorf("the outcome is %+v %+v, want the failure of attempt 3", o, o.Failure)
		}
	})
}

func TestTask_WorkerLostAtPeer_CountsAsLossHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		meet()
		c := newClient()
		a.submit(t, c, 1, newTask("f"))
		for i := range 3 { // as many as may be lost
			w := b.work(t, fmt.Sprint("w", i), 1, nil, "f")
			w.task(t, 0)
			time.Sleep(2 * time.Second) // it is heard
			w.Detach(dispatch.ErrGone)
		}
		if o := c.outcome(t, 1); o.State != task.Failed || o.Failure.Reason != task.ReasonWorkerLost || !strings.Contains(o.Failure.Message, "w2") {
			t.Errorf("the outcome is %+v %+v, want WORKER_LOST by w2", o, o.Failure)
		}
	})
}

// TestTasks_OneSlotAtPeer_KeepOrderOfPriorityAndTurns: the order in which tasks go to a
// peer is that in which they would go to a worker here.
func TestTasks_OneSlotAtPeer_KeepOrderOfPriorityAndTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		meet()
		c := newClient()
		add := func(number uint64, owner string, priority int) {
			tk := newTask("f")
			tk.Owner, tk.Priority, tk.Payload = owner, priority, []byte(fmt.Sprint(owner, priority))
			a.submit(t, c, number, tk)
		}
		for i := range 20 {
			add(uint64(i), "busy", 3)
		}
		add(20, "busy", task.Urgent)
		add(21, "other", 3)
		w := b.work(t, "w", 1, takes(time.Millisecond, "done"), "f")
		for i := range 22 {
			c.succeeded(t, uint64(i), "done")
		}
		var order []string
		for _, got := range w.got {
			order = append(order, string(got.Payload))
		}
		first := strings.Join(order[:3], " ")
		if !strings.Contains(first, "busy1") || !strings.Contains(first, "other3") {
			t.Errorf("the first tasks were %s, want the urgent one and that of the other principal among them", first)
		}
	})
}

// TestProgress_OfTaskAtPeer_IsExplainedHere also covers the worker's name.
func TestProgress_OfTaskAtPeer_IsExplainedHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{})
		b := start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		var sent []string
		n.watch(func(from, to string, m *linkpb.Message) {
			for _, p := range m.GetResults().GetProgress() {
				sent = append(sent, fmt.Sprintf("%s, %v, %s", p.WorkerId, p.Percent, p.Message))
			}
		})
		meet()
		a.enqueue(t, "t1")
		w.Session.Progress(w.task(t, 0).Token, dispatch.Progress{Percent: 40, Message: "half"})
		time.Sleep(3 * reportInterval)
		x, err := a.ExplainTask(t.Context(), "t1")
		if err != nil || x.Node != "b" || x.WorkerID != "w" {
			t.Errorf("explained as %+v, %v; want node b, worker w", x, err)
		}
		w.answer(w.task(t, 0), "done")
		n.mu.Lock()
		defer n.mu.Unlock()
		if len(sent) != 1 || sent[0] != "w, 40, half" {
			t.Errorf("the progress was sent as %q, want once, as w, 40, half", sent)
		}
	})
}

// tracer follows all tasks, and names the attempt in their metadata.
type tracer struct{ followed []string }

func (x *tracer) Follow(t *task.Task, _ time.Time) dispatch.Trail {
	x.followed = append(x.followed, t.ID)
	return trail{}
}

type trail struct{}

func (trail) Assigned(a dispatch.AttemptStart) map[string]string {
	return map[string]string{task.TraceParent: fmt.Sprint("attempt ", a.Attempt)}
}
func (trail) Ended(dispatch.AttemptEnd) {}
func (trail) Finished(*task.Outcome)    {}

// TestTrace_OfTaskAtPeer_IsThatOfItsOwner: the peer starts no trace of its own, and its
// worker continues that of the attempt.
func TestTrace_OfTaskAtPeer_IsThatOfItsOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, here, there := newNetwork(), &tracer{}, &tracer{}
		a, b := start(t, n, "a", dispatch.Options{Tracer: here}, Options{}), start(t, n, "b", dispatch.Options{Tracer: there}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		meet()
		c, tk := newClient(), newTask("f")
		tk.Metadata = map[string]string{task.TraceParent: "client", "k": "v"}
		a.submit(t, c, 1, tk)
		got := w.task(t, 0)
		if want := map[string]string{task.TraceParent: "attempt 1", "k": "v"}; !maps.Equal(got.Metadata, want) {
			t.Errorf("the worker got %v, want %v", got.Metadata, want)
		}
		w.answer(got, "done")
		c.succeeded(t, 1, "done")
		if len(here.followed) != 1 || len(there.followed) != 0 {
			t.Errorf("the owner traced %d tasks and the peer %d, want 1 and 0", len(here.followed), len(there.followed))
		}
	})
}
