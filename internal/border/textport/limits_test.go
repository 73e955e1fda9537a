package textport

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"reparto/client"
	"reparto/worker"
)

// long is a sum of 7,999 bytes. An old worker that reads only the first 1,024 bytes of
// its line would return a wrong sum without any error.
var long = strings.Repeat("111,", 2000)[:7999]

const longSum = "222000"

// oldWorker starts an old worker and returns once it is registered at the balancer.
// Each message to it must be a single line that one recv(1024) returns whole.
func (h *stack) oldWorker(id string) {
	h.t.Helper()
	before := len(h.listed())
	h.worker(id).obey(textSum)
	until(h.t, id+" in the rotation", func() bool { return len(h.listed()) > before })
}

// wantTooLarge fails the test unless the payload fails because of the old workers'
// limit, both for a gRPC client and for a text client.
func (h *stack) wantTooLarge(payload, says string) {
	h.t.Helper()
	_, err := h.submit(h.t.Context(), payload, nil)
	failed, ok := errors.AsType[*client.TaskError](err)
	if !ok || failed.Reason != ReasonTooLarge || !strings.Contains(failed.Message, says) || !strings.Contains(failed.Message, "--legacy-worker-max-message") {
		h.t.Errorf("got %v, want %s with %q", err, ReasonTooLarge, says)
	}
	c := h.client()
	c.send("TASK|task_0000cafe|" + payload + "\n")
	if got := c.recv(); !strings.HasPrefix(got, "RESULT|task_0000cafe|ERROR: "+ReasonTooLarge+": ") || !strings.Contains(got, says) {
		h.t.Errorf("got %q", got)
	}
}

func TestOldWorker_LongTask_RunsAtTheGRPCWorkerBesideIt(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	h.oldWorker("worker_1")
	h.oldWorker("worker_2")
	h.grpcWorker(sum)
	c := h.client()
	for i := range 10 {
		if got, err := h.submit(t.Context(), long, nil); got != longSum || err != nil {
			t.Fatalf("task %d: got %q, %v", i, got, err)
		}
		c.send("TASK|task_0000cafe|" + long + "\n")
		c.want("RESULT|task_0000cafe|" + longSum + "\n")
		c.send("TASK|task_0000cafe|1,2\n")
		c.want("RESULT|task_0000cafe|3\n")
	}
	if n := h.a.Counters(); n.Answers == 0 {
		t.Error("the old workers had no task at all")
	}
}

func TestOldWorkersAlone_LongTask_FailsWithTheReason(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	for i := range 3 {
		h.oldWorker(fmt.Sprint("worker_", i))
	}
	for _, w := range h.listed() {
		if w.GetMaxPayloadBytes() != 997 {
			t.Errorf("%s is listed with %d bytes", w.GetWorkerId(), w.GetMaxPayloadBytes())
		}
	}
	h.wantTooLarge(long, "has 7999 bytes")
	// No worker receives a partial character, and none is disconnected.
	h.wantTooLarge(strings.Repeat("é", 600), "has 1200 bytes")
	c := h.client()
	for range 6 {
		c.send("TASK|task_0000cafe|1,2,3\n")
		c.want("RESULT|task_0000cafe|6\n")
	}
	if n := h.a.Counters(); n.Answers != 6 || n.OpenWorkers != 3 || n.Abandoned != 0 {
		t.Errorf("counters %+v", n)
	}
}

func TestOldWorker_AtTheEdge(t *testing.T) {
	t.Parallel()
	payload := func(n int) string { return strings.Repeat("0", n-4) + ",1,2" } // n bytes
	const sum = "3"
	const overhead = len("ASSIGN_TASK|task_0000cafe|\n")
	for name, x := range map[string]struct {
		option, most int // maximum length of a line; 0: any
	}{"default": {0, 1024}, "raised": {2048, 2048}, "off": {-1, 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := open(t, Options{WorkerMaxMessage: x.option})
			lines := make(chan string, 10)
			w := h.worker("worker_1")
			w.obeyWhole(4096, lines)
			until(t, "the worker", func() bool { return len(h.listed()) == 1 })
			sizes := []int{1023, 1024}
			if x.most != 1024 {
				sizes = append(sizes, 1025, 2048)
			}
			c := h.client()
			for _, n := range sizes {
				data := payload(n - overhead)
				c.send("TASK|task_0000cafe|" + data + "\n")
				c.want("RESULT|task_0000cafe|" + sum + "\n")
				if line := <-lines; line != "ASSIGN_TASK|task_0000cafe|"+data+"\n" || len(line) != n {
					t.Errorf("the worker was sent %d bytes, %.60q; want %d", len(line), line, n)
				}
				// An id of 36 characters would make the line too long.
				if got, err := h.submit(t.Context(), data, nil); got != sum || err != nil {
					t.Errorf("%d bytes by gRPC: %q, %v", len(data), got, err)
				}
				if line := <-lines; x.most > 0 && len(line) > x.most {
					t.Errorf("the worker was sent %d bytes", len(line))
				}
			}
			if x.most > 0 {
				h.wantTooLarge(payload(x.most+1-overhead), fmt.Sprintf("at most %d", x.most-overhead))
			}
		})
	}
}

// obeyWhole is like obey, for a worker that reads size bytes at once. It sends each
// message that it receives to lines.
func (p *peer) obeyWhole(size int, lines chan<- string) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		b := make([]byte, size)
		for {
			n, err := p.Read(b)
			if err != nil {
				return
			}
			lines <- string(b[:n])
			m, err := parse(b[:n])
			if err != nil {
				p.t.Errorf("an old worker can't understand %.80q", b[:n])
				return
			}
			if _, err := p.Write(appendMessage(nil, verbTaskResult, string(m.id), textSum(string(m.data)))); err != nil {
				return
			}
		}
	}()
	p.t.Cleanup(func() { _ = p.Close(); <-done })
}

func TestOldWorker_AckLongerThanItReads_IsNotSent(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	w := h.dial(h.a.WorkerAddr())
	w.send("REGISTER|" + strings.Repeat("i", 1020) + "\n")
	w.wantEnd()
	w = h.dial(h.a.WorkerAddr())
	id := strings.Repeat("j", 1024-len("ACK|\n"))
	w.send("REGISTER|" + id + "\n")
	w.want("ACK|" + id + "\n")
	h.counts(func(n Counters) bool { return n.Malformed == 1 && n.Registrations == 1 })
}

// A balancer that does not support limits may assign any task.
func TestAssign_LineOverTheLimit_IsAnsweredHere(t *testing.T) {
	t.Parallel()
	h := open(t, Options{})
	s := &workerSession{a: h.a}
	var got Answer
	s.assign(t.Context(), worker.Task{ID: "0190-a-balancer's-own", Payload: []byte(strings.Repeat("9", 998))}, func(a Answer) { got = a })
	if got.Reason != ReasonTooLarge || got.Abandon || !strings.Contains(fmt.Sprint(got.Err), "998 bytes, and its line 1025") {
		t.Errorf("answered %+v", got)
	}
}

func TestOldClient_LongResult_IsAnError(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ option, most int }{"default": {0, 1024}, "raised": {1500, 1500}} {
		t.Run(name, func(t *testing.T) {
			h := open(t, Options{ClientMaxMessage: x.option})
			h.grpcWorker(func(_ context.Context, t worker.Task) ([]byte, error) {
				if string(t.Payload) == "fail" {
					return nil, errors.New(strings.Repeat("é", 1000))
				}
				return t.Payload, nil
			})
			c := h.client()
			b := make([]byte, 4096)
			ask := func(data string) string {
				c.send("TASK|task_0000cafe|" + data + "\n")
				n, err := c.Read(b)
				if err != nil {
					t.Fatal(err)
				}
				return string(b[:n])
			}
			room := x.most - len("RESULT|task_0000cafe|\n")
			data := strings.Repeat("9", room)
			if got := ask(data); got != "RESULT|task_0000cafe|"+data+"\n" {
				t.Errorf("at the limit: got %d bytes, %.60q", len(got), got)
			}
			got := ask(data + "9")
			if !strings.HasPrefix(got, "RESULT|task_0000cafe|ERROR: PAYLOAD_TOO_LARGE_FOR_TEXT: ") || !strings.Contains(got, "--legacy-client-max-message") || len(got) > x.most {
				t.Errorf("above it: got %d bytes, %q", len(got), got)
			}
			if got := ask("fail"); !strings.HasPrefix(got, "RESULT|task_0000cafe|ERROR: ééé") || strings.Contains(got, "\uFFFD") || len(got) > x.most {
				t.Errorf("a long message: got %d bytes, %q", len(got), got)
			}
		})
	}
}
