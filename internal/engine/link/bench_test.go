package link

import (
	"context"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// pipe is a Transport in the process, without faults.
type pipe struct {
	address string
	ends    map[string]*pipe
	events  chan Event
}

func (p *pipe) Self() string { return p.address }

func (p *pipe) Send(to string, body []byte) error {
	for address, other := range p.ends {
		if to == "" || to == address {
			other.events <- Event{From: p.address, Body: slices.Clone(body)}
		}
	}
	return nil
}

func (p *pipe) Receive(ctx context.Context) (Event, error) {
	select {
	case e := <-p.events:
		return e, nil
	case <-ctx.Done():
		return Event{}, ctx.Err()
	}
}

// BenchmarkHandover measures what a task costs that runs at a peer, and for comparison one
// that runs at a worker of its own balancer, with a link and without any. 1,024 tasks are in
// flight. cpu-ns/task is the time of all processors.
func BenchmarkHandover(b *testing.B) {
	for _, where := range []string{"alone", "here", "there"} {
		b.Run(where, func(b *testing.B) {
			ends := map[string]*pipe{}
			var nodes []*dispatch.Dispatcher
			for _, name := range []string{"a", "b"} {
				d, err := dispatch.Open(dispatch.Options{})
				if err != nil {
					b.Fatal(err)
				}
				defer d.Close()
				ends[name] = &pipe{address: name, ends: ends, events: make(chan Event, 10_000)}
				nodes = append(nodes, d)
			}
			for i, name := range []string{"a", "b"} {
				if where == "alone" {
					break
				}
				ends[name].events <- Event{Up: true}
				l := New(nodes[i], ends[name], Options{Name: name})
				ctx, stop := context.WithCancel(context.Background())
				done := make(chan struct{})
				go func() { defer close(done); _ = l.Run(ctx) }()
				defer func() { stop(); <-done }()
			}
			at := nodes[0]
			if where == "there" {
				at = nodes[1]
			}
			serve(b, at)
			measure(b, nodes[0])
		})
	}
}

// serve connects a worker with 1,024 slots that answers at once.
func serve(b *testing.B, d *dispatch.Dispatcher) {
	ses, err := d.Attach(dispatch.Registration{WorkerID: "w", Slots: 1024, Functions: []string{"f"}})
	if err != nil {
		b.Fatal(err)
	}
	go func() {
		var f dispatch.Frame
		var results []dispatch.Result
		for ses.Next(&f) == nil {
			ses.Heard()
			results = results[:0]
			for i := range f.Assign {
				a := &f.Assign[i]
				results = append(results, dispatch.Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: a.Payload})
			}
			ses.Results(results)
		}
	}()
}

// flood is a client that has 1,024 tasks in flight.
type flood struct {
	finished chan int
	failed   atomic.Int64
}

func (c *flood) Done(finished []dispatch.Finished) {
	for i := range finished {
		if finished[i].Outcome.State != task.Succeeded {
			c.failed.Add(1)
		}
	}
	c.finished <- len(finished)
}

func measure(b *testing.B, d *dispatch.Dispatcher) {
	c := &flood{finished: make(chan int, 2048)}
	payload := []byte("123456789")
	submit := func(n int) {
		batch, deadline := make([]dispatch.Submission, n), time.Now().Add(time.Minute)
		for i := range batch {
			batch[i].Task = task.Task{Function: "f", Payload: payload, Deadline: deadline, MaxAttempts: 3}
		}
		d.Submit(c, batch)
	}
	submit(1)
	<-c.finished // the balancers know each other
	b.ReportAllocs()
	b.ResetTimer()
	before := cpu()
	for sent, done := 0, 0; done < b.N; {
		if n := min(b.N-sent, 1024-(sent-done)); n > 0 {
			submit(n)
			sent += n
		}
		done += <-c.finished
		for more := true; more; {
			select {
			case n := <-c.finished:
				done += n
			default:
				more = false
			}
		}
	}
	b.ReportMetric(float64(cpu()-before)/float64(b.N), "cpu-ns/task")
	if n := c.failed.Load(); n > 0 {
		b.Fatalf("%d tasks failed", n)
	}
}

// cpu returns the processor time of this process.
func cpu() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
