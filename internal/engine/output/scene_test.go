package output_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const attemptTimeout = time.Hour

var allKinds = output.Kinds(0).With(output.Data).With(output.Log).With(output.Progress)

// scene is a dispatcher whose worker runs the task "t". Use it inside a bubble.
type scene struct {
	t       *testing.T
	options dispatch.Options
	memory  *memory.Store
	store   *storetest.Faulty
	d       *dispatch.Dispatcher
	ses     dispatch.Session
	task    dispatch.Assignment
	acked   atomic.Uint64
	got     chan dispatch.Assignment
	writers sync.WaitGroup
}

func open(t *testing.T, o dispatch.Options) *dispatch.Dispatcher {
	t.Helper()
	d, err := dispatch.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return d
}

func begin(t *testing.T, o dispatch.Options) *scene {
	t.Helper()
	s := &scene{t: t, memory: memory.New(), got: make(chan dispatch.Assignment, 1)}
	t.Cleanup(s.writers.Wait)
	s.store = storetest.NewFaulty(s.memory)
	o.Store, o.Heartbeat = s.store, 24*time.Hour
	s.options, s.d = o, open(t, o)
	batch := []dispatch.Enqueuing{{Task: task.Task{
		ID: "t", Function: "f", MaxAttempts: 3, AttemptTimeout: attemptTimeout, Deadline: time.Now().Add(24 * time.Hour),
		Durable: &task.Durable{TTL: 24 * time.Hour, Retention: time.Hour},
	}}}
	if s.d.Enqueue(t.Context(), batch); batch[0].Err != nil {
		t.Fatal(batch[0].Err)
	}
	s.attach()
	s.task = <-s.got
	return s
}

// attach connects the worker, which claims its task.
func (s *scene) attach() {
	r := dispatch.Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1, Saves: true}
	if a := s.task; a.Token != 0 {
		r.Running = []dispatch.Claim{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token}}
	}
	ses, err := s.d.Attach(r)
	if err != nil {
		s.t.Fatal(err)
	}
	s.writers.Wait()
	s.ses = ses
	s.writers.Go(func() {
		for f := (dispatch.Frame{}); ses.Next(&f) == nil; {
			for _, a := range f.Assign {
				s.got <- a
			}
			for _, a := range f.OutputAcks {
				s.acked.Store(max(s.acked.Load(), a.Number))
			}
		}
	})
}

// restart kills the balancer and starts another one.
func (s *scene) restart() {
	s.store.Fail(errBroken)
	s.d.Close()
	s.store.Fail(nil)
	s.d = open(s.t, s.options)
	s.attach()
}

func (s *scene) send(first, last uint64, data string) {
	o := dispatch.Output{Token: s.task.Token}
	for body, n := []byte(data), first; n <= last; n++ {
		o.Items = append(o.Items, output.Item{Position: output.Position{Number: n}, Kind: output.Data, Body: body})
	}
	s.ses.Output([]dispatch.Output{o})
}

func (s *scene) wantAcked(number uint64) {
	s.t.Helper()
	if time.Sleep(3 * time.Second); s.acked.Load() != number {
		s.t.Fatalf("item %d is acknowledged; want %d", s.acked.Load(), number)
	}
}

func (s *scene) result(items uint64) dispatch.Result {
	return dispatch.Result{TaskID: "t", Attempt: s.task.Attempt, Token: s.task.Token, OutputItems: items}
}

func (s *scene) finish(items uint64) {
	s.t.Helper()
	s.ses.Results([]dispatch.Result{s.result(items)})
	s.wantSucceeded()
}

func (s *scene) wantSucceeded() {
	s.t.Helper()
	if r, err := s.d.WaitTask(s.t.Context(), "t"); err != nil || r.State != task.Succeeded {
		s.t.Fatalf("the task is %+v, %v", r, err)
	}
}

type reader struct {
	t *testing.T
	*output.Reader
}

// open follows the task at a balancer.
func (s *scene) open(at *dispatch.Dispatcher) *reader {
	r := &reader{s.t, at.Outputs().Open("t", output.Request{Kinds: allKinds, Follow: true})}
	s.t.Cleanup(r.Close)
	return r
}

// want checks the positions of all items that are there now.
func (r *reader) want(want string) {
	r.t.Helper()
	var words []string
	for {
		b, ok, err := r.Next(r.t.Context())
		if err != nil {
			r.t.Fatal(err)
		}
		if !ok {
			break
		}
		if b.Skipped > 0 {
			words = append(words, fmt.Sprint("skipped ", b.Skipped))
		}
		for _, it := range b.Items {
			words = append(words, it.String())
		}
	}
	if got := strings.Join(words, " "); got != want {
		r.t.Fatalf("got %.200q; want %q", got, want)
	}
}
