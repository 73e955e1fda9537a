package backlog

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

var beside = flag.String("beside", "", "the program of another balancer, with which BenchmarkChildren compares")

func scheduledRuns(f *admin.Function) int64 { return f.Scheduled }
func succeededRuns(f *admin.Function) int64 { return f.Succeeded }

func nothing(context.Context, worker.Task) ([]byte, error) { return nil, nil }

// serve connects a worker.
func (r *run) serve(slots int, handlers worker.Handlers) (leave func() error) {
	conn := testkit.Dial(r.b, r.address, worker.DialOptions(nil)...)
	return testkit.Background(r.b, func(ctx context.Context) error {
		return worker.Run(ctx, conn, handlers, worker.Options{Slots: slots})
	})
}

// phase reports how long do takes, beside what report does.
func (r *run) phase(name string, do func()) {
	began := time.Now()
	do()
	r.b.ReportMetric(time.Since(began).Seconds(), name+"-s")
	r.report(name)
}

// BenchmarkApprovals lets runs wait that each have a clean-up and a manual child: 5 N in the file store, and a tenth
// of that in PostgreSQL. It restarts the balancer, has another one adopt the runs, and answers them all.
func BenchmarkApprovals(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	b.Run("file", func(b *testing.B) {
		(&run{b: b, programs: programs, store: "file:" + b.TempDir(), tasks: 5 * int64(*tasks)}).approve()
	})
	b.Run("postgres", func(b *testing.B) {
		store := servers.NewPostgres(b).Database(b)
		(&run{b: b, programs: programs, store: store, shared: true, tasks: int64(*tasks) / 2}).approve()
	})
}

func order(ctx context.Context, _ worker.Task) ([]byte, error) {
	if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "undo"}); err != nil {
		return nil, err
	}
	return worker.Call(ctx, "ask", worker.ChildTask{Function: "approve", Manual: true})
}

func (r *run) approve() {
	const slots = 1024
	r.start("a")
	r.phase("fill", func() {
		leave := r.serve(slots, worker.Handlers{"echo": order})
		r.fillWithRuns()
		r.await(scheduledRuns, r.tasks)
		_ = leave()
	})
	r.balancer.Kill()
	r.phase("start", func() {
		r.start("a")
		r.await(scheduledRuns, r.tasks)
	})
	if holder := r.balancer; r.shared {
		r.start("b")
		holder.Kill()
		r.phase("adopt", func() { r.await(scheduledRuns, r.tasks) })
	}
	r.phase("finish", func() {
		r.serve(slots, worker.Handlers{"echo": order})
		r.answerAll()
		r.await(succeededRuns, r.tasks)
		r.awaitOf("undo", func(f *admin.Function) int64 { return f.Scheduled + f.Queued }, 0)
	})
	r.b.ReportMetric(0, "ns/op")
}

func (r *run) answerAll() {
	var people errgroup.Group
	people.SetLimit(256)
	for question, err := range r.client.List(r.b.Context(), client.Filter{Function: "approve", State: client.Scheduled}) {
		if err != nil {
			r.b.Error(err)
			break
		}
		people.Go(func() error {
			_, err := r.client.Answer(r.b.Context(), question.ID, []byte("yes"))
			return err
		})
	}
	if err := people.Wait(); err != nil {
		r.b.Fatal(err)
	}
}

// BenchmarkSagas reports at which part of its time half of a batch of N/2 sagas has ended. It fails if something is
// refused, or if a step runs twice.
func BenchmarkSagas(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	for _, keyed := range []bool{false, true} {
		b.Run(fmt.Sprint("keys=", keyed), func(b *testing.B) {
			r := &run{b: b, programs: programs, store: "file:" + b.TempDir(), tasks: int64(*tasks) / 2, keyed: keyed}
			r.start("a")
			r.fillWithRuns()
			s := &sagas{all: r.tasks, began: time.Now()}
			r.phase("run", func() {
				r.serve(256, worker.Handlers{"echo": s.handle, "ship": nothing})
				r.await(succeededRuns, r.tasks)
			})
			if s.steps.Load() != 2*r.tasks || s.refusals.Load() > 0 {
				b.Errorf("%d steps of %d sagas have run, with %d refusals", s.steps.Load(), r.tasks, s.refusals.Load())
			}
			b.ReportMetric(float64(s.half.Load())/float64(s.last.Load()), "half-at")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// sagas have two steps with a clean-up each, and then a child.
type sagas struct {
	all                    int64
	began                  time.Time
	steps, refusals, ended atomic.Int64
	half, last             atomic.Int64 // when these have ended, in nanoseconds
}

func (s *sagas) handle(ctx context.Context, _ worker.Task) ([]byte, error) {
	child, err := s.begin(ctx)
	if err != nil {
		s.refusals.Add(1)
		return nil, err
	}
	if _, err := child.Result(ctx); err != nil {
		return nil, err
	}
	s.last.Store(int64(time.Since(s.began)))
	if s.ended.Add(1) == s.all/2 {
		s.half.Store(s.last.Load())
	}
	return nil, nil
}

func (s *sagas) begin(ctx context.Context) (worker.Child, error) {
	count := func(context.Context) (int64, error) { return s.steps.Add(1), nil }
	for _, name := range []string{"reserve", "charge"} {
		if err := worker.OnAbort(ctx, "undo-"+name, worker.ChildTask{Function: "undo"}); err != nil {
			return worker.Child{}, err
		}
		if _, err := worker.Step(ctx, name, count); err != nil {
			return worker.Child{}, err
		}
	}
	return worker.Start(ctx, "ship", worker.ChildTask{Function: "ship"})
}

// BenchmarkChildren reports the time for the children of one parent as a ratio to that with -beside: the median of
// rounds in which the two balancers take turns.
func BenchmarkChildren(b *testing.B) {
	if *beside == "" {
		b.Skip("it needs the program of another balancer: pass -beside")
	}
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	var both [2]*run
	for i, program := range []string{"", *beside} {
		both[i] = &run{b: b, programs: programs, program: program, store: "file:" + b.TempDir()}
		both[i].start("a")
		both[i].serve(256, worker.Handlers{"together": together, "in-turn": inTurn, "child": nothing})
	}
	for _, function := range []string{"together", "in-turn"} {
		var ratios []float64
		for range 15 {
			ratios = append(ratios, both[0].secondsOf(function)/both[1].secondsOf(function))
		}
		slices.Sort(ratios)
		b.ReportMetric(ratios[len(ratios)/2], function+"-ratio")
	}
	b.ReportMetric(0, "ns/op")
}

func (r *run) secondsOf(function string) float64 {
	began := time.Now()
	enqueued := r.client.EnqueueAll(r.b.Context(), []client.DurableTask{{Function: function}})[0]
	if _, err := r.client.Wait(r.b.Context(), enqueued.ID); err != nil {
		r.b.Fatal(enqueued.Err, err)
	}
	return time.Since(began).Seconds()
}

func together(ctx context.Context, _ worker.Task) ([]byte, error) {
	children, err := worker.StartAll(ctx, "all", slices.Repeat([]worker.ChildTask{{Function: "child"}}, 9000))
	if err == nil {
		_, err = worker.WaitAll(ctx, children...)
	}
	return nil, err
}

func inTurn(ctx context.Context, _ worker.Task) ([]byte, error) {
	for i := range 200 {
		if _, err := worker.Call(ctx, fmt.Sprint(i), worker.ChildTask{Function: "child"}); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
