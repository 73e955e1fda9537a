package inprocess

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/client"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/border/textport"
	"reparto/internal/core/balance"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// house is a balancer with a text adapter in its process.
type house struct {
	t      testing.TB
	d      *dispatch.Dispatcher
	a      *textport.Adapter
	border *api.Local
	quit   context.CancelFunc
	over   chan struct{} // closed when the adapter has ended
}

func open(t testing.TB, do dispatch.Options, o textport.Options) *house {
	t.Helper()
	d, err := dispatch.Open(do)
	if err != nil {
		t.Fatal(err)
	}
	services := api.New(d, api.Options{})
	s := grpcport.NewServer(services, grpcport.Options{})
	o.ClientAddress, o.WorkerAddress, o.AckGap, o.DrainTimeout = "127.0.0.1:0", "127.0.0.1:0", -1, testkit.Patience
	a, err := textport.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	h := &house{t: t, d: d, a: a, border: services.Local(), quit: cancel, over: make(chan struct{})}
	var running sync.WaitGroup
	running.Go(func() {
		defer close(h.over)
		if err := a.ServeFor(ctx, New(h.border)); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		cancel()
		running.Wait()
		s.Close()
		d.Close()
	})
	return h
}

// peer is a client or worker of the text protocol.
type peer struct {
	t testing.TB
	net.Conn
	in *bufio.Reader
}

func (h *house) dial(a net.Addr) *peer {
	h.t.Helper()
	conn, err := net.Dial("tcp", a.String())
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	return &peer{h.t, conn, bufio.NewReader(conn)}
}

func (h *house) client() *peer { return h.dial(h.a.ClientAddr()) }

func (h *house) worker(id string) *peer {
	h.t.Helper()
	before := h.d.Info().Sessions
	p := h.dial(h.a.WorkerAddr())
	p.say("REGISTER|" + id)
	p.hear("ACK|" + id)
	testkit.Eventually(h.t, "the worker is in the rotation", func() bool { return h.d.Info().Sessions > before })
	return p
}

func (p *peer) say(line string) {
	p.t.Helper()
	if _, err := fmt.Fprintln(p, line); err != nil {
		p.t.Fatal(err)
	}
}

func (p *peer) hear(want string) {
	p.t.Helper()
	line, err := p.in.ReadString('\n')
	if got := strings.TrimSuffix(line, "\n"); err != nil || got != want {
		p.t.Fatalf("heard %q, %v; want %q", got, err, want)
	}
}

func TestTextTask_ReturnsResult(t *testing.T) {
	h := open(t, dispatch.Options{}, textport.Options{})
	c, w := h.client(), h.worker("w1")
	for _, k := range [][3]string{{"1,2", "3", "3"}, {"", "", ""}, {"x", "ERROR: no number", "ERROR: no number"}} {
		c.say("TASK|t1|" + k[0])
		w.hear("ASSIGN_TASK|t1|" + k[0])
		w.say("TASK_RESULT|t1|" + k[1])
		c.hear("RESULT|t1|" + k[2])
	}
	if n := h.d.Info(); n.Running+n.Queued != 0 || n.Sessions != 1 {
		t.Errorf("%+v", n.Counts)
	}
}

func TestTextWorker_Disconnects_TaskMoves(t *testing.T) {
	h := open(t, dispatch.Options{}, textport.Options{})
	c, w1, w2 := h.client(), h.worker("w1"), h.worker("w2")
	c.say("TASK|t1|1\nTASK|t2|2")
	w1.hear("ASSIGN_TASK|t1|1")
	w2.hear("ASSIGN_TASK|t2|2")
	_ = w1.Close()
	testkit.Eventually(h.t, "the worker has left", func() bool { return h.d.Info().Sessions == 1 })
	w2.say("TASK_RESULT|t2|b")
	c.hear("RESULT|t2|b")
	w2.hear("ASSIGN_TASK|t1|1")
	w2.say("TASK_RESULT|t1|a")
	c.hear("RESULT|t1|a")
	if n := h.a.Counters(); n.Abandoned != 1 || n.Answers != 2 {
		t.Errorf("counters %+v", n)
	}
	_ = w2.Close()
	testkit.Eventually(h.t, "the other has left too", func() bool { return h.d.Info().Sessions == 0 })
	if ended := h.d.Measures().SessionsEnded; ended[dispatch.EndBroken] != 1 || ended[dispatch.EndLeft] != 1 {
		t.Errorf("the one with a task and the one without ended as %v, want broken and left", ended)
	}
}

// TestTextClient_Disconnects_CancelsTask: the text protocol has no cancellation, so the worker's slot
// stays taken until it answers. That answer is discarded.
func TestTextClient_Disconnects_CancelsTask(t *testing.T) {
	h := open(t, dispatch.Options{}, textport.Options{})
	gone, w := h.client(), h.worker("w1")
	gone.say("TASK|t1|1")
	w.hear("ASSIGN_TASK|t1|1")
	_ = gone.Conn.(*net.TCPConn).SetLinger(0)
	_ = gone.Close()
	testkit.Eventually(h.t, "the task is cancelled", func() bool { return h.d.Info().Running == 0 })
	c := h.client()
	c.say("TASK|t2|2")
	testkit.Eventually(h.t, "the next waits", func() bool { return h.d.Info().Queued == 1 })
	w.say("TASK_RESULT|t1|a")
	w.hear("ASSIGN_TASK|t2|2")
	w.say("TASK_RESULT|t2|b")
	c.hear("RESULT|t2|b")
}

func TestTextClient_BalancerLimit_GetsError(t *testing.T) {
	h := open(t, dispatch.Options{MaxPayload: 4}, textport.Options{})
	c := h.client()
	c.say("TASK|t1|12345")
	c.hear("RESULT|t1|ERROR: payload: has 5 bytes; at most 4 are allowed: " +
		"send less, or raise the balancer's --max-payload (PAYLOAD_TOO_LARGE)")
}

// TestOldWorkerInTheProcess_LongTask_FailsOrRunsElsewhere: a text worker receives no line
// above its limit. A larger task runs on another worker or fails, and the error fits the
// client's line limit.
func TestOldWorkerInTheProcess_LongTask_FailsOrRunsElsewhere(t *testing.T) {
	t.Parallel()
	h := open(t, dispatch.Options{Balance: balance.Options{FitWait: 100 * time.Millisecond}}, textport.Options{})
	c, w := h.client(), h.worker("w1")
	fits := strings.Repeat("9", 997)
	c.say("TASK|task_0000cafe|" + fits)
	w.hear("ASSIGN_TASK|task_0000cafe|" + fits)
	w.say("TASK_RESULT|task_0000cafe|1")
	c.hear("RESULT|task_0000cafe|1")
	c.say("TASK|task_0000cafe|" + fits + "9")
	c.hear("RESULT|task_0000cafe|ERROR: PAYLOAD_TOO_LARGE_FOR_TEXT: the payload has 998 bytes, and the text workers, the only ones that " +
		"offer sum, accept at most 997; start a gRPC worker, or raise --legacy-worker-max-message if they read more")
	before := h.d.Info().Sessions
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = New(h.border).Work(ctx, textport.Worker{ID: "roomy", Function: "sum"}, func(_ context.Context, t worker.Task, answer func(textport.Answer)) {
			answer(textport.Answer{Result: t.Payload[:3]})
		})
	})
	defer running.Wait()
	defer cancel()
	testkit.Eventually(h.t, "the other worker is in the rotation", func() bool { return h.d.Info().Sessions > before })
	c.say("TASK|task_0000cafe|" + fits + "9")
	c.hear("RESULT|task_0000cafe|999")
}

// TestAdapter_Stops_RunningTasksFinish: an adapter that stops accepts no new tasks, and its workers
// finish the running ones.
func TestAdapter_Stops_RunningTasksFinish(t *testing.T) {
	h := open(t, dispatch.Options{}, textport.Options{})
	c, w := h.client(), h.worker("w1")
	c.say("TASK|t1|1")
	w.hear("ASSIGN_TASK|t1|1")
	h.quit()
	testkit.Eventually(h.t, "the worker is leaving", func() bool {
		w := h.d.Workers("", "", 1)
		return len(w) == 1 && w[0].Draining
	})
	w.say("TASK_RESULT|t1|a")
	c.hear("RESULT|t1|a")
	select {
	case <-h.over:
	case <-time.After(testkit.Patience):
		t.Fatal("the adapter did not end")
	}
	if n := h.d.Info().Sessions; n != 0 {
		t.Errorf("%d workers are left", n)
	}
}

// TestTextWorker_OnlyHeartbeats_StaysConnected: a worker's session survives while only heartbeats are exchanged,
// and a slow worker keeps its task.
func TestTextWorker_OnlyHeartbeats_StaysConnected(t *testing.T) {
	t.Parallel()
	const beat = 250 * time.Millisecond // three silent intervals end a session; a busy machine may cause shorter ones
	h := open(t, dispatch.Options{Heartbeat: beat}, textport.Options{})
	c, w := h.client(), h.worker("w1")
	session := h.d.Workers("", "", 1)[0].SessionID
	began := time.Now()
	c.say("TASK|t1|1")
	w.hear("ASSIGN_TASK|t1|1")
	testkit.Eventually(h.t, "five heartbeats have passed", func() bool { return time.Since(began) > 5*beat })
	if now := h.d.Workers("", "", 1); len(now) != 1 || now[0].SessionID != session {
		t.Error("it has another session, or none")
	}
	w.say("TASK_RESULT|t1|a")
	c.hear("RESULT|t1|a")
	if n := h.a.Counters(); n.Abandoned != 0 || n.Stray != 0 || h.d.Info().Sessions != 1 {
		t.Errorf("counters %+v, %d sessions", n, h.d.Info().Sessions)
	}
}

// TestTextWorker_SessionSilent_ReturnsWithTask: after the process was suspended, its
// workers' sessions have ended as silent. The workers continue with their tasks in new
// sessions.
func TestTextWorker_SessionSilent_ReturnsWithTask(t *testing.T) {
	const beat = 10 * time.Millisecond
	h := open(t, dispatch.Options{Heartbeat: beat}, textport.Options{})
	b := New(h.border)
	ctx, cancel := context.WithCancel(t.Context())
	asleep := make(chan struct{})
	var finish func(textport.Answer)
	ended := make(chan error, 1)
	go func() {
		ended <- b.Work(ctx, textport.Worker{ID: "w1", Function: "sum"}, func(_ context.Context, _ worker.Task, answer func(textport.Answer)) {
			finish = answer
			<-asleep
		})
	}()
	testkit.Eventually(h.t, "the worker is in the rotation", func() bool { return h.d.Info().Sessions == 1 })
	done := make(chan string, 1)
	submit, leave := b.Client(ctx)
	defer leave()
	submit(client.Task{Function: "sum"}, func(o client.Outcome, err error) { done <- fmt.Sprint(string(o.Result), o.Attempt, err) })
	testkit.Eventually(h.t, "it was found silent", func() bool { return h.d.Info().Sessions == 0 })
	close(asleep)
	testkit.Eventually(h.t, "it is back with what it has", func() bool {
		w := h.d.Workers("", "", 1)
		return len(w) == 1 && len(w[0].Running) == 1
	})
	finish(textport.Answer{Result: []byte("a")})
	if got := <-done; got != "a1 <nil>" {
		t.Errorf("got %s, want the result of the first attempt", got)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("Work ended with %v", err)
	}
}
