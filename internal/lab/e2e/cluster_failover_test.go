package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// failover is balancers on a primary and its standby.
type failover struct {
	primary, standby *servers.Postgres
	replication      *servers.Relay
	a, b             *balancer
}

func startFailover(t *testing.T, synchronous bool) *failover {
	t.Helper()
	f := &failover{primary: servers.NewPostgres(t)}
	f.replication = servers.NewRelay(t, "127.0.0.1:"+f.primary.Port)
	f.standby = f.primary.Standby(t, f.replication.Address)
	if synchronous {
		f.primary.Set(t, "synchronous_standby_names", "'*'")
		testkit.Eventually(t, "the standby is synchronous", func() bool {
			return f.primary.Execute(t, "SELECT sync_state FROM pg_stat_replication") == "sync"
		})
	}
	f.primary.Execute(t, "CREATE DATABASE reparto")
	url := fmt.Sprintf("postgres://reparto@127.0.0.1:%s,127.0.0.1:%s/reparto?sslmode=disable&target_session_attrs=read-write", f.primary.Port, f.standby.Port)
	f.a, f.b = startNode(t, url, "a"), startNode(t, url, "b")
	return f
}

// over makes the standby the primary, and waits until both balancers accept tasks again.
func (f *failover) over(t *testing.T) {
	t.Helper()
	f.primary.Kill(t)
	f.standby.Promote(t)
	for i, b := range []*balancer{f.a, f.b} {
		b.accepts(&pb.EnqueueTask{Function: "count", TaskId: fmt.Sprint("after", i)})
	}
}

func (f *failover) enqueue(prefix string, n int) (ids []string) {
	for i := range n {
		id := fmt.Sprint(prefix, i)
		f.a.accepts(&pb.EnqueueTask{Function: "count", TaskId: id})
		ids = append(ids, id)
	}
	return ids
}

// TestFailover_SynchronousStandby_LosesNothing: each accepted task runs once. While the
// only standby is away, no durable task is accepted.
func TestFailover_SynchronousStandby_LosesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	f := startFailover(t, true)
	r := newRuns(t)
	r.worker(f.a, "w1")
	r.worker(f.b, "w2")
	startWorker(t, f.a, "w3")
	f.replication.Set(servers.Hang)
	if e := enqueued(t, f.a, &pb.EnqueueTask{Function: "count", TaskId: "early"}); e.GetError().GetReason() != "STORE_UNAVAILABLE" {
		t.Errorf("without the standby: %v", e)
	}
	if got := outcome(t, submit(t.Context(), f.a.conn, "sum", "1,2")); got.GetFailure() != nil {
		t.Errorf("Submit without the standby: %v", got)
	}
	f.replication.Set(servers.None)
	f.a.accepts(&pb.EnqueueTask{Function: "count", TaskId: "early"})
	load := startEnqueuing(f.a, 4)
	testkit.Eventually(t, "tasks are accepted", func() bool { return load.accepted.Load() > 100 })
	f.over(t)
	load.stop() // a quick failover refuses no call
	for i := range load.unanswered {
		f.b.accepts(load.unanswered[i].Load())
	}
	testkit.Eventually(t, "all tasks have run", func() bool { return len(r.all()) >= int(load.accepted.Load())+len(load.unanswered)+3 })
	for id, n := range r.all() {
		if got := f.b.finished(id); n != 1 || string(got.GetResult()) != "1" {
			t.Errorf("task %s has run %d times: %v", id, n, got)
		}
	}
	if n := f.a.Count(wentBack) + f.b.Count(wentBack); n > 0 {
		t.Errorf("the balancers have started again %d times, although nothing is lost", n)
	}
}

// waits waits for the outcome of a task while the balancer returns nothing final. The code
// is OK if there is an outcome.
func (b *balancer) waits(id string) <-chan codes.Code {
	ended := make(chan codes.Code, 1)
	go func() {
		for {
			resp, err := pb.NewTaskServiceClient(b.conn).WaitTask(b.t.Context(), &pb.WaitTaskRequest{TaskId: id})
			if code := status.Code(err); code != codes.Unavailable && (err != nil || resp.GetTask().GetState() >= pb.TaskState_TASK_STATE_SUCCEEDED) {
				ended <- code
				return
			}
		}
	}()
	return ended
}

// TestFailover_AsynchronousStandby_LosesWhatItHadNotReceived: clients can enqueue the lost
// tasks again, and tasks whose outcome was lost run again. Nothing else is lost.
func TestFailover_AsynchronousStandby_LosesWhatItHadNotReceived(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	f := startFailover(t, false)
	finished := f.enqueue("finished", 5)
	f.lag(t)
	r := newRuns(t)
	r.worker(f.a, "w1")
	for _, id := range finished {
		f.a.finished(id)
	}
	f.a.client("pause", "count")
	lost := f.enqueue("lost", 5)
	waits := []<-chan codes.Code{f.a.waits(lost[0]), f.b.waits(lost[0])}
	f.over(t)
	f.a.client("resume", "count")
	for _, code := range waits {
		if got := testkit.Receive(t, "the wait for a lost task ends", code); got != codes.NotFound {
			t.Errorf("the wait for a lost task ends with %v, want NotFound", got)
		}
	}
	for _, id := range finished {
		if got := f.b.finished(id); string(got.GetResult()) != "2" {
			t.Errorf("task %s, whose outcome was lost: %v", id, got)
		}
	}
	for _, id := range lost {
		testkit.Eventually(t, "the lost task is unknown", func() bool { return f.a.task(id) == nil && f.b.task(id) == nil })
		if f.b.accepts(&pb.EnqueueTask{Function: "count", TaskId: id}) {
			t.Errorf("the lost task %s exists", id)
		}
	}
	r.worker(f.b, "w2")
	for _, id := range lost {
		if got := f.b.finished(id); string(got.GetResult()) != "1" || r.of(id) != 1 {
			t.Errorf("the task has run %d times: %v", r.of(id), got)
		}
	}
}

// lag returns once the standby has everything so far. It receives nothing afterwards.
func (f *failover) lag(t *testing.T) {
	t.Helper()
	position := f.primary.Execute(t, "SELECT pg_current_wal_lsn()")
	testkit.Eventually(t, "the standby has caught up", func() bool {
		return f.standby.Execute(t, "SELECT pg_last_wal_replay_lsn() >= '"+position+"'") == "t"
	})
	f.replication.Set(servers.Hang)
}

// TestFailover_StandbyLacksAnAttemptAndAStep_TasksEnd: later changes of both tasks are differences
// to what the standby lacks.
func TestFailover_StandbyLacksAnAttemptAndAStep_TasksEnd(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	f := startFailover(t, false)
	lagging, promoted := make(chan struct{}), make(chan struct{})
	await := func(ctx context.Context, event chan struct{}) {
		select {
		case <-event:
		case <-ctx.Done():
		}
	}
	var priced, reserved, sent atomic.Int32
	step := func(ctx context.Context, name string, runs *atomic.Int32) error {
		_, err := worker.Step(ctx, name, func(context.Context) (int32, error) { return runs.Add(1), nil })
		return err
	}
	var waiting atomic.Int32 // how often a handler has come to a wait
	handlers := worker.Handlers{
		"order": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			err := step(ctx, "price", &priced)
			waiting.Add(1)
			await(ctx, lagging)
			err = cmp.Or(err, step(ctx, "reserve", &reserved))
			waiting.Add(1)
			await(ctx, promoted)
			return []byte("ordered"), cmp.Or(err, worker.Sleep(ctx, "pause", 10*time.Millisecond))
		},
		"mail": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			waiting.Add(1)
			if sent.Add(1) == 1 {
				await(ctx, lagging)
				return nil, worker.Retry(errors.New(strings.Repeat("the mail server is busy; ", 20)), 0)
			}
			await(ctx, promoted)
			return []byte("sent"), ctx.Err()
		},
	}
	testkit.Background(t, func(ctx context.Context) error {
		return worker.Run(ctx, f.a.conn, handlers, worker.Options{Slots: 4, DrainTimeout: time.Second})
	})
	f.a.accepts(&pb.EnqueueTask{Function: "order", TaskId: "order"})
	f.a.accepts(&pb.EnqueueTask{Function: "mail", TaskId: "mail"})
	testkit.Eventually(t, "both tasks run", func() bool { return waiting.Load() == 2 })
	f.lag(t)
	close(lagging)
	testkit.Eventually(t, "both tasks have gone on", func() bool { return waiting.Load() == 4 })
	f.over(t)
	close(promoted)

	for id, want := range map[string]string{"order": "ordered", "mail": "sent"} {
		if got := f.b.finished(id); string(got.GetResult()) != want {
			t.Errorf("task %s: %v", id, got)
		}
	}
	if priced.Load() != 1 || reserved.Load() != 2 {
		t.Errorf("the kept step has run %d times and the lost one %d times, want 1 and 2", priced.Load(), reserved.Load())
	}
	if a, b := f.a.Count(wentBack), f.b.Count(wentBack); a != 1 || b != 0 {
		t.Errorf("the balancers have started again %d and %d times; only the first has lost writes", a, b)
	}
}

const wentBack = "has read its tasks from the store again"
