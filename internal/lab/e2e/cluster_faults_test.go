package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// remote is a balancer whose connections to the database can be disturbed.
type remote struct {
	*balancer
	database *servers.Relay
}

// startRemote is like startNode.
func startRemote(t *testing.T, database, name string, args ...string) *remote {
	t.Helper()
	u, err := url.Parse(database)
	if err != nil {
		t.Fatal(err)
	}
	relay := servers.NewRelay(t, u.Host)
	u.Host = relay.Address
	return &remote{startNode(t, u.String(), name, args...), relay}
}

// runs counts how often the handlers of some workers have run each task. The function
// "count" returns the number of the run. The function "hold" does so after release.
type runs struct {
	t *testing.T

	mu    sync.Mutex
	begun map[string]int
	open  chan struct{} // closed by release
}

func newRuns(t *testing.T) *runs {
	return &runs{t: t, open: make(chan struct{}), begun: map[string]int{}}
}

// release ends the tasks that the function "hold" runs.
func (r *runs) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.open)
	r.open = make(chan struct{})
}

// worker runs a worker of a balancer until the test ends.
func (r *runs) worker(b *balancer, id string) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		_ = worker.Run(ctx, b.conn, worker.Handlers{"count": r.count, "hold": r.hold}, worker.Options{ID: id, DrainTimeout: time.Millisecond})
	})
	r.t.Cleanup(func() { cancel(); running.Wait() })
	testkit.Eventually(r.t, "worker "+id+" is registered", func() bool { return b.worker(id) != nil })
}

func (r *runs) count(_ context.Context, t worker.Task) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begun[t.ID]++
	return fmt.Append(nil, r.begun[t.ID]), nil
}

func (r *runs) hold(ctx context.Context, t worker.Task) ([]byte, error) {
	r.mu.Lock()
	open := r.open
	r.mu.Unlock()
	result, err := r.count(ctx, t)
	select {
	case <-open:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return result, err
}

// of returns how often a task has begun.
func (r *runs) of(id string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.begun[id]
}

// all returns how often each task has begun.
func (r *runs) all() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.begun)
}

// finished waits until a task has its outcome, and returns the task.
func (b *balancer) finished(id string) (got *pb.Task) {
	b.t.Helper()
	testkit.Eventually(b.t, "task "+id+" has its outcome", func() bool {
		got = b.task(id)
		return got.GetState() >= pb.TaskState_TASK_STATE_SUCCEEDED
	})
	return got
}

// task returns a durable task; nil if it does not exist or the store does not answer.
func (b *balancer) task(id string) *pb.Task {
	b.t.Helper()
	resp, err := pb.NewTaskServiceClient(b.conn).GetTask(b.t.Context(), &pb.GetTaskRequest{TaskId: id})
	if code := status.Code(err); err != nil && code != codes.NotFound && code != codes.Unavailable {
		b.t.Fatalf("GetTask: %v", err)
	}
	return resp.GetTask()
}

// accepts enqueues a task until it is accepted, and reports whether it existed before.
func (b *balancer) accepts(task *pb.EnqueueTask) (existed bool) {
	b.t.Helper()
	testkit.Eventually(b.t, "a task is accepted", func() bool {
		e := enqueued(b.t, b, task)
		if reason := e.GetError().GetReason(); reason != "" && reason != "STORE_UNAVAILABLE" {
			b.t.Fatalf("Enqueue: %v", e)
		}
		existed = e.GetExisted()
		return e.GetError() == nil
	})
	return existed
}

// enqueuing is clients that each enqueue one task after the other, until one is refused or they
// are stopped.
type enqueuing struct {
	accepted   atomic.Int64
	unanswered []atomic.Pointer[pb.EnqueueTask] // the present task of each client
	clients    sync.WaitGroup
	stopped    atomic.Bool
}

func startEnqueuing(b *balancer, clients int) *enqueuing {
	l := &enqueuing{unanswered: make([]atomic.Pointer[pb.EnqueueTask], clients)}
	for i := range clients {
		l.clients.Go(func() {
			for n := 0; ; n++ {
				task := &pb.EnqueueTask{Function: "count", TaskId: fmt.Sprintf("t%d.%d", i, n)}
				l.unanswered[i].Store(task)
				if l.stopped.Load() {
					return
				}
				resp, err := pb.NewTaskServiceClient(b.conn).Enqueue(b.t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{task}})
				if err != nil || resp.GetResults()[0].GetError() != nil {
					return
				}
				l.accepted.Add(1)
			}
		})
	}
	return l
}

// stop ends the clients that no fault has ended. Each is left with a task that it has not sent.
func (l *enqueuing) stop() {
	l.stopped.Store(true)
	l.clients.Wait()
}

// stored reports whether the database has a task that is still unanswered. It takes
// some time.
func (l *enqueuing) stored(b *balancer) bool {
	for i := range l.unanswered {
		if task := l.unanswered[i].Load(); b.task(task.TaskId) != nil {
			time.Sleep(50 * time.Millisecond) // the answer may be on its way
			return l.unanswered[i].Load() == task
		}
	}
	time.Sleep(10 * time.Millisecond)
	return false
}

// The balancer dies while it stores tasks. Clients that got no answer enqueue them again at
// another balancer: each runs once, whether it was stored or not.
func TestCluster_KilledDuringEnqueue_RepeatedTasksRunOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, fault := range map[string]servers.Fault{
		"before the commit": servers.Hang,
		"after the commit":  servers.HoldAnswers,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			database := servers.SharedPostgres(t).Database(t)
			a, b := startRemote(t, database, "a", "--store-limit", "30s"), startNode(t, database, "b")
			load := startEnqueuing(a.balancer, 4)
			testkit.Eventually(t, "tasks are accepted", func() bool { return load.accepted.Load() > 20 })
			a.database.Set(fault)
			if fault == servers.HoldAnswers {
				testkit.Eventually(t, "a task is stored without an answer", func() bool {
					for began := time.Now(); time.Since(began) < time.Second; {
						if load.stored(b) {
							return true
						}
					}
					before := load.accepted.Load()
					a.database.Set(servers.None) // the balancer has only tested its connection; again
					testkit.Eventually(t, "more tasks are accepted", func() bool { return load.accepted.Load() > before+4 })
					a.database.Set(fault)
					return false
				})
			}
			a.Signal(syscall.SIGKILL)
			load.clients.Wait()
			existed := 0
			for i := range load.unanswered {
				if b.accepts(load.unanswered[i].Load()) {
					existed++
				}
			}
			if fault == servers.HoldAnswers && existed == 0 {
				t.Error("no repeated task existed")
			}
			r := newRuns(t)
			r.worker(b, "w")
			b.WaitLine("tasks adopted")
			a.database.Set(servers.None) // statements of the dead balancer may arrive now
			testkit.Eventually(t, "all tasks have run", func() bool { return len(r.all()) >= int(load.accepted.Load())+len(load.unanswered) })
			for id, n := range r.all() {
				if got := b.finished(id); n != 1 || string(got.GetResult()) != "1" {
					t.Errorf("the task has run %d times: %v", n, got)
				}
			}
			t.Logf("%d tasks accepted, %d of those without an answer existed", load.accepted.Load(), existed)
		})
	}
}

// The database has stored tasks, but its answers are lost. The client may enqueue them
// again: each runs once.
func TestCluster_AnswersOfTheDatabaseAreLost_TasksRunOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	a := startRemote(t, servers.SharedPostgres(t).Database(t), "a")
	r := newRuns(t)
	r.worker(a.balancer, "w")
	var ids []string
	for i := range 5 {
		task := &pb.EnqueueTask{Function: "count", TaskId: fmt.Sprint("t", i)}
		ids = append(ids, task.TaskId)
		a.database.Set(servers.LoseAnswers)
		if e := enqueued(t, a.balancer, task); e.GetError().GetReason() != "STORE_UNAVAILABLE" {
			t.Errorf("without an answer of the database: %v", e)
		}
		a.database.Set(servers.None)
		a.accepts(task)
	}
	for _, id := range ids {
		if got := a.finished(id); string(got.GetResult()) != "1" || r.of(id) != 1 {
			t.Errorf("the task has run %d times: %v", r.of(id), got)
		}
	}
}

// A balancer that is separated from the database for longer than the lease, or suspended,
// loses its tasks to another one, and ends when it can go on. Its workers had begun a task,
// which therefore runs twice, and has one outcome.
func TestCluster_SilentBeyondTheLease_TasksGoOnElsewhere(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, c := range map[string]struct{ begin, end func(*remote) }{
		"cut off":   {func(a *remote) { a.database.Set(servers.Hang) }, func(a *remote) { a.database.Set(servers.None) }},
		"suspended": {func(a *remote) { a.Signal(testkit.SIGSTOP) }, func(a *remote) { a.Signal(testkit.SIGCONT) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			database := servers.SharedPostgres(t).Database(t)
			a, b := startRemote(t, database, "a"), startNode(t, database, "b")
			first, second := newRuns(t), newRuns(t)
			first.worker(a.balancer, "w1")
			a.accepts(&pb.EnqueueTask{Function: "hold", TaskId: "running"})
			testkit.Eventually(t, "the task runs", func() bool { return first.of("running") == 1 })
			second.begun["running"] = 1 // a run here is the second one
			second.worker(b, "w2")
			a.accepts(&pb.EnqueueTask{Function: "count", TaskId: "later", Delay: durationpb.New(3 * time.Second)})
			c.begin(a)
			if name == "cut off" {
				testkit.Eventually(t, "durable tasks are refused", func() bool {
					return enqueued(t, a.balancer, &pb.EnqueueTask{Function: "count"}).GetError().GetReason() == "STORE_UNAVAILABLE"
				})
				if got := outcome(t, submit(t.Context(), a.conn, "count", "")); got.GetFailure() != nil {
					t.Errorf("Submit without the database: %v", got)
				}
			}
			// The checks above may outlast the adoption, so only the log knows when the claim window has begun.
			adopted, err := time.Parse(time.RFC3339, b.WaitLine(`time=(\S+) .*adopting the tasks`)[1])
			if err != nil {
				t.Fatal(err)
			}
			b.WaitLine("tasks adopted")
			testkit.Eventually(t, "the task runs again", func() bool { return second.of("running") == 2 })
			if waited := time.Since(adopted); waited < 2*time.Second {
				t.Errorf("the running task has waited %v for its worker, want the claim window of 2s", waited)
			}
			second.release()
			if got := b.finished("running"); string(got.GetResult()) != "2" {
				t.Errorf("the task has ended as %v", got)
			}
			b.finished("later")
			first.release() // the first worker has a result too
			c.end(a)
			if code := a.Exit(); code != cli.Fenced {
				t.Errorf("exit code %d, want %d", code, cli.Fenced)
			}
			if got := b.finished("running"); string(got.GetResult()) != "2" {
				t.Errorf("the outcome has changed: %v", got)
			}
			if n := first.of("later") + second.of("later"); n != 1 {
				t.Errorf("the task that waited has run %d times", n)
			}
		})
	}
}

func TestCluster_TwoProcessesOfOneName_BothWork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	database := servers.SharedPostgres(t).Database(t)
	a := startNode(t, database, "a")
	second := startNode(t, database, "a")
	second.WaitLine("WARN.*another process has the name of this balancer")
	for i, b := range []*balancer{a, second} {
		startWorker(t, b, fmt.Sprint("w", i))
		b.client(append([]string{"wait"}, b.enqueue("sum", 3)...)...)
	}
}
