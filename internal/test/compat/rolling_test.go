//go:build unix

package compat

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc/codes"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestRollingUpgrade_FromRelease_NoClientNotices upgrades two balancers on one PostgreSQL,
// and then their workers, while clients of both versions use both balancers. Each function has
// its worker at one balancer only, so tasks cross the link in both directions.
func TestRollingUpgrade_FromRelease_NoClientNotices(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := releases(t)
	for _, commit := range testkit.Scale(lastOf(all), all[1:]) { // the first release has no shared store
		t.Run(commit, func(t *testing.T) { upgradeUnderLoad(t, released(t, commit)) })
	}
}

func upgradeUnderLoad(t *testing.T, old programs) {
	next := today(t)
	flags := []string{"--store", servers.SharedPostgres(t).Database(t), "--link", servers.SharedRabbitMQ(t).URL(""), "--cluster", uuid.NewString()}
	a, b := startNode(t, old, "a", flags), startNode(t, old, "b", flags)
	backlog := append(a.enqueueBacklog(), b.enqueueBacklog()...)

	l := newLoad(t)
	for _, way := range [][2]*node{{a, b}, {b, a}} {
		here, there := way[0], way[1]
		l.start("submit at "+here.name, func(ctx context.Context, id string) error { return here.submit(ctx, id, there) })
		l.start("enqueue at "+here.name, func(ctx context.Context, id string) error { return here.enqueue(ctx, id, there) })
		l.start("old client at "+here.name, func(ctx context.Context, id string) error { return here.runCommands(ctx, old, id, there) })
	}
	l.proceed()
	// The second step shows that an old balancer still starts after the tables were changed.
	for _, step := range []func(){
		func() { a.replaceBalancer(next) },
		func() { b.replaceBalancer(old) },
		func() { b.replaceBalancer(next) },
		func() { a.replaceWorker(next); b.replaceWorker(next) },
	} {
		step()
		l.proceed()
	}
	l.stop()

	next.start(t, "worker", "--balancer", a.address, "--exec", "backlog=cat")
	for _, task := range backlog {
		if answer := b.client.EnqueueAll(t.Context(), []client.DurableTask{task})[0]; answer.Err != nil || !answer.Existed {
			t.Errorf("the repeat of %s does not join it: %+v", task.ID, answer)
		}
		if got := b.balancer.await(task.ID, succeeded); !bytes.Equal(got.Result, task.Payload) {
			t.Errorf("task %s has the result %q", task.ID, got.Result)
		}
	}
}

// node is a balancer at a fixed address, with a client and a worker. The worker offers the
// function that has the node's name.
type node struct {
	t             *testing.T
	name, address string
	flags         []string
	client        *client.Client

	// Only the test's own goroutine uses these.
	balancer *balancer
	worker   *testkit.Process
}

func startNode(t *testing.T, version programs, name string, flags []string) *node {
	n := &node{t: t, name: name, address: testkit.FreePort(t), flags: append([]string{"--node", name}, flags...)}
	n.client = must(client.Dial(n.address, client.WithConnectTimeout(testkit.Patience)))(t)
	t.Cleanup(func() { n.client.Close() })
	n.replaceBalancer(version)
	n.replaceWorker(version)
	return n
}

func (n *node) replaceBalancer(version programs) {
	if n.balancer != nil {
		stop(n.t, n.balancer.Process)
	}
	n.balancer = version.startBalancer(n.t, n.address, n.flags...)
}

func (n *node) replaceWorker(version programs) {
	if n.worker != nil {
		stop(n.t, n.worker)
	}
	n.worker = version.start(n.t, "worker", "--balancer", n.address, "--slots", "4", "--exec", n.name+"=cat")
}

// payload is large enough for each way in which balancers compare the content of tasks.
func payload(id string) []byte { return []byte(id + strings.Repeat(".", 1000)) }

// enqueueBacklog enqueues tasks that have no worker until the upgrade is over.
func (n *node) enqueueBacklog() (tasks []client.DurableTask) {
	for i := range 20 {
		id := fmt.Sprint("backlog-", n.name, i)
		tasks = append(tasks, client.DurableTask{ID: id, Function: "backlog", Payload: payload(id), Key: "k", Metadata: map[string]string{"m": id}})
		must(n.client.Enqueue(n.t.Context(), tasks[i]))(n.t)
	}
	return tasks
}

func wantResult(id string, got []byte, err error) error {
	if err == nil && !bytes.Equal(bytes.TrimSpace(got), payload(id)) {
		return fmt.Errorf("the result is %q", got)
	}
	return err
}

func (n *node) submit(ctx context.Context, id string, other *node) error {
	out, err := n.client.Submit(ctx, client.Task{Function: other.name, Payload: payload(id), Timeout: testkit.Patience})
	return wantResult(id, out.Result, err)
}

// enqueue enqueues a task as the SDKs do, repeats that at the other balancer as they do after
// a lost answer, and waits there.
func (n *node) enqueue(ctx context.Context, id string, other *node) error {
	task := client.DurableTask{Function: other.name, Payload: payload(id)}
	made, err := n.client.Enqueue(ctx, task)
	if err != nil {
		return fmt.Errorf("enqueue: %w", err)
	}
	again := &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: made, FreshId: true, Function: task.Function, Payload: task.Payload}}}
	for answer := new(pb.EnqueueResponse); ; {
		err := other.client.Invoke(ctx, pb.TaskService_Enqueue_FullMethodName, again, answer)
		if err != nil {
			return fmt.Errorf("repeat: %w", err)
		}
		result := answer.Results[0]
		if result.Existed {
			break
		}
		if codes.Code(result.Error.GetCode()) != codes.Unavailable { // which SDKs retry
			return fmt.Errorf("the repeat does not join the task: %v", result)
		}
	}
	out, err := other.client.Wait(ctx, made)
	return wantResult(id, out.Result, err)
}

// runCommands is like enqueue, with the command line client and an ID of its own.
func (n *node) runCommands(ctx context.Context, version programs, id string, other *node) error {
	var out bytes.Buffer
	for _, args := range [][]string{
		{"enqueue", "--balancer", n.address, "--id", id, other.name, string(payload(id))},
		{"enqueue", "--balancer", other.address, "--id", id, other.name, string(payload(id))},
		{"wait", "--balancer", other.address, id},
	} {
		args = slices.Insert(args, 1, "--connect-timeout", testkit.Patience.String())
		var complaint bytes.Buffer
		out.Reset()
		command := exec.CommandContext(ctx, filepath.Join(string(version), "client"), args...)
		command.Stdout, command.Stderr = &out, &complaint
		if err := command.Run(); err != nil {
			return fmt.Errorf("client %s: %w: %s", args[:5], err, &complaint)
		}
	}
	return wantResult(id, out.Bytes(), nil)
}

// load is a number of clients that each run one task after another. No task may fail.
type load struct {
	t       *testing.T
	done    map[string]*atomic.Int64 // by client
	stopped atomic.Bool
	running sync.WaitGroup
}

func newLoad(t *testing.T) *load {
	l := &load{t: t, done: map[string]*atomic.Int64{}}
	t.Cleanup(l.stop)
	return l
}

func (l *load) start(name string, run func(ctx context.Context, id string) error) {
	done := new(atomic.Int64)
	l.done[name] = done
	l.running.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for ; !l.stopped.Load(); <-pace.C {
			id := fmt.Sprint(strings.ReplaceAll(name, " ", "-"), "-", done.Load())
			ctx, cancel := context.WithTimeout(l.t.Context(), testkit.Patience)
			if err := run(ctx, id); err != nil && l.t.Context().Err() == nil {
				l.t.Errorf("task %s: %v", id, err)
			}
			cancel()
			done.Add(1)
		}
	})
}

// proceed waits until each client has run several more tasks.
func (l *load) proceed() {
	l.t.Helper()
	want := map[string]int64{}
	for name, done := range l.done {
		want[name] = done.Load() + 5
	}
	for name, done := range l.done {
		testkit.Eventually(l.t, name+" goes on", func() bool { return done.Load() >= want[name] || l.t.Failed() })
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// stop waits for the tasks that have begun.
func (l *load) stop() {
	l.stopped.Store(true)
	l.running.Wait()
}
