//go:build unix

package compat

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"uuid"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/internal/wire/feature"
)

// The test upgrades two balancers on one PostgreSQL, and then their workers, while the last release's Go SDK and
// command line use both balancers. Each function has its worker at one balancer only, so tasks cross the link in both
// directions.
func TestRollingUpgrade_FromTheLastRelease_NoClientNotices(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	old, next := released(t), today(t)
	database, cluster := servers.SharedPostgres(t).Database(t), uuid.NewV4().String()
	flags := []string{"--store", database, "--link", servers.SharedRabbitMQ(t).URL(""), "--cluster", cluster}
	a, b := startNode(t, old, "a", flags), startNode(t, old, "b", flags)
	backlog := append(a.enqueueBacklog(), b.enqueueBacklog()...)

	l, program := newLoad(t), buildProgram(t, releasedSource(t), "rolling/load.go")
	for _, way := range [][2]*node{{a, b}, {b, a}} {
		here, there := way[0], way[1]
		l.startSDK("submit at "+here.name, program, "submit", here.address, there.address, there.name)
		l.startSDK("enqueue at "+here.name, program, "enqueue", here.address, there.address, there.name)
		l.start("commands at "+here.name, func(ctx context.Context, id string) error {
			return here.runCommands(ctx, old, id, there)
		})
	}
	l.proceed()
	for _, step := range []func(){
		func() { next.migrate(t, database, cluster) },
		func() { b.replaceBalancer(old) }, // it still starts on the changed tables
		func() { a.replaceBalancer(next) },
		func() { a.balancer.wantTodaysCommandRefused() },
		func() { b.replaceBalancer(next) },
		func() { a.awaitRelease(); b.awaitRelease() },
		func() { a.replaceWorker(next); b.replaceWorker(next) },
	} {
		step()
		l.proceed()
	}
	l.stop()

	next.start(t, "worker", "--balancer", a.address, "--exec", "backlog=cat")
	for _, task := range backlog {
		b.wantRepeatToJoin(task)
	}
	late := old.start(t, "balancer", "--store", database, "--cluster", cluster, "--node", "late",
		"--grpc", anyPort, "--http", "", "--legacy-clients", "", "--legacy-workers", "")
	if code := late.Exit(); code != 1 || !strings.Contains(late.Output(), "use a newer balancer") {
		t.Errorf("the last release starts after the upgrade, with exit code %d: %s", code, late.Output())
	}
}

// A lone balancer is replaced as the manual says: the next one starts beside it, and then gets its connections.
func TestReplace_LoneBalancerOfTheLastRelease_RestartsNoJob(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	flags := []string{"--store", servers.SharedPostgres(t).Database(t), "--http", "", "--drain-timeout", "1s", "--node"}
	old := released(t).startBalancer(t, anyPort, append(flags, "old")...)
	front, gate := servers.NewRelay(t, old.address), filepath.Join(t.TempDir(), "open")
	released(t).start(t, "worker", "--balancer", front.Address, "--exec", gatedFunction(gate))
	old.enqueue(operator, &pb.EnqueueTask{TaskId: "long", Function: "gated"})
	old.await("long", pb.TaskState_TASK_STATE_RUNNING)

	next := today(t).startBalancer(t, anyPort, append(flags, "next")...)
	testkit.Eventually(t, "the old balancer has seen the next", func() bool {
		return len(must(old.admin().ListNodes(t.Context(), &pb.ListNodesRequest{}))(t).GetNodes()) == 2
	})
	front.Redirect(next.address)
	old.Signal(syscall.SIGTERM)
	old.Exit() // with 1, since the job outlasts its drain
	next.awaitRunning(1)
	check(t, os.WriteFile(gate, nil, 0o600))
	if attempts := next.await("long", succeeded).GetAttempts(); len(attempts) != 1 {
		t.Errorf("the job has the attempts %v, want one", attempts)
	}
}

func (p programs) migrate(t *testing.T, database, cluster string) {
	t.Helper()
	migration := p.start(t, "client", "store", "migrate", "--cluster", cluster, database)
	if migration.Exit() != 0 {
		t.Fatal(migration.Output())
	}
}

// node is a balancer at a fixed address, with a worker. The worker offers the function that has the node's name.
type node struct {
	t             *testing.T
	name, address string
	flags         []string

	// Only the test's own goroutine uses these.
	balancer *balancer
	worker   *testkit.Process
}

func startNode(t *testing.T, version programs, name string, flags []string) *node {
	n := &node{t: t, name: name, address: testkit.FreePort(t), flags: append([]string{"--node", name}, flags...)}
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
		metadata := map[string]string{"m": id}
		task := client.DurableTask{ID: id, Function: "backlog", Payload: payload(id), Key: "k", Metadata: metadata}
		request := &pb.EnqueueTask{TaskId: id, Function: "backlog", Payload: payload(id), Key: "k", Metadata: metadata}
		if refusal := n.balancer.enqueue(operator, request).GetError(); refusal != nil {
			n.t.Fatal(refusal)
		}
		tasks = append(tasks, task)
	}
	return tasks
}

// awaitRelease waits until the balancer announces the name that today's SDKs need.
func (n *node) awaitRelease() {
	testkit.Eventually(n.t, n.name+" announces "+feature.Release, func() bool {
		info := must(n.balancer.admin().GetServerInfo(n.t.Context(), &pb.GetServerInfoRequest{}))(n.t)
		return slices.Contains(info.GetFeatures(), feature.Release)
	})
}

// wantRepeatToJoin enqueues a task of the backlog again with today's SDK, and waits for its result.
func (n *node) wantRepeatToJoin(task client.DurableTask) {
	c := client.New(n.balancer.conn)
	defer c.Close()
	if answer := c.EnqueueAll(n.t.Context(), []client.DurableTask{task})[0]; answer.Err != nil || !answer.Existed {
		n.t.Errorf("the repeat of %s does not join it: %+v", task.ID, answer)
	}
	if got := n.balancer.await(task.ID, succeeded); !bytes.Equal(got.Result, task.Payload) {
		n.t.Errorf("task %s has the result %q", task.ID, got.Result)
	}
}

// runCommands enqueues a task with the command line, repeats that at the other balancer, and waits there.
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
	if !bytes.Equal(bytes.TrimSpace(out.Bytes()), payload(id)) {
		return fmt.Errorf("the result is %q", &out)
	}
	return nil
}
