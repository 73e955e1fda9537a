package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// databaseFault is something that happens to the server of the balancers' database.
type databaseFault struct {
	name string
	// stops means that the balancers must refuse durable tasks between begin and end.
	stops      bool
	begin, end func()
}

// databaseFaults returns the faults of a server that keeps the balancers' data in disk.
func databaseFaults(t *testing.T, server *servers.Postgres, url, disk string, outage time.Duration) []databaseFault {
	var lock *pgx.Conn
	nothing := func() {}
	filler := filepath.Join(disk, "filler")
	return []databaseFault{
		{"connections are terminated", false, func() {
			server.Execute(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'reparto %'")
		}, nothing},
		{"a restart", false, func() { server.Stop(t) }, func() { server.Start(t) }},
		{"a crash", false, func() { server.Kill(t) }, func() { server.Start(t) }},
		{"read-only", true, func() { server.Set(t, "default_transaction_read_only", "on") }, func() { server.Set(t, "default_transaction_read_only", "off") }},
		{"a lock, until statements time out", true, func() {
			var err error
			if lock, err = pgx.Connect(t.Context(), url); err == nil {
				_, err = lock.Exec(t.Context(), "BEGIN; LOCK TABLE reparto.task")
			}
			if err != nil {
				t.Fatal(err)
			}
		}, func() { _ = lock.Close(t.Context()) }},
		{"a full disk", true, func() {
			// It fails at the end of the space.
			if err := exec.Command("dd", "if=/dev/zero", "of="+filler, "bs=64k").Run(); err == nil {
				t.Error("the disk has no end")
			}
		}, func() { _ = os.Remove(filler) }},
		{"an outage beyond the lease", true, func() { server.Stop(t); time.Sleep(outage) }, func() { server.Start(t) }},
	}
}

// submitting submits tasks to a balancer until its context ends. None may fail.
func submitting(ctx context.Context, b *balancer, done *atomic.Int64) {
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	for ; ctx.Err() == nil; <-pace.C {
		resp, err := pb.NewTaskServiceClient(b.conn).Submit(ctx, &pb.SubmitRequest{Function: "count"})
		if ctx.Err() == nil && (err != nil || resp.GetFailure() != nil) {
			b.t.Errorf("Submit: %v, %v", resp, err)
			return
		}
		done.Add(1)
	}
}

// TestDatabaseFaults_TwoBalancers_LoseNothing: during any fault of the database, submitted
// tasks go on. Each accepted durable task runs once, no balancer ends, and none adopts the
// tasks of the other.
func TestDatabaseFaults_TwoBalancers_LoseNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := servers.NewPostgres(t)
	disk := filepath.Join(server.Dir, "disk")
	if err := os.Mkdir(disk, 0o755); err != nil {
		t.Fatal(err)
	}
	mountSmallDisk(t, disk)
	space := filepath.Join(disk, "space")
	if out, err := exec.Command("install", "-d", "-o", "postgres", space).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	server.Execute(t, "CREATE TABLESPACE small LOCATION '"+space+"'", "CREATE DATABASE reparto TABLESPACE small")
	url := server.URL("reparto")
	both := []*balancer{startNode(t, url, "a", "--store-limit", "2s"), startNode(t, url, "b", "--store-limit", "2s")}
	r := newRuns(t)
	ctx, stop := context.WithCancel(t.Context())
	var submitted [2]atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i, b := range both {
		r.worker(b, fmt.Sprint("w", i))
		clients.Go(func() { submitting(ctx, b, &submitted[i]) })
	}
	var ids []string
	accept := func(b *balancer, function string) {
		ids = append(ids, fmt.Sprint("t", len(ids)))
		b.accepts(&pb.EnqueueTask{Function: function, TaskId: ids[len(ids)-1]})
	}
	for _, f := range databaseFaults(t, server, url, disk, testkit.Scale(7*time.Second, 20*time.Second)) {
		began := time.Now()
		accept(both[0], "hold")
		testkit.Eventually(t, "a task runs", func() bool { return r.of(ids[len(ids)-1]) == 1 })
		f.begin()
		for i, b := range both {
			if f.stops {
				testkit.Eventually(t, "durable tasks are refused: "+f.name, func() bool {
					return enqueued(t, b, &pb.EnqueueTask{Function: "count"}).GetError().GetReason() == "STORE_UNAVAILABLE"
				})
			}
			before := submitted[i].Load()
			testkit.Eventually(t, "Submit goes on: "+f.name, func() bool { return submitted[i].Load() > before+5 })
		}
		r.release() // its result must wait for the database
		f.end()
		for _, b := range both {
			accept(b, "count")
		}
		t.Logf("%-34s %v", f.name, time.Since(began).Round(time.Millisecond))
	}
	for _, id := range ids {
		if got := both[1].finished(id); string(got.GetResult()) != "1" {
			t.Errorf("task %s: %v", id, got)
		}
	}
	for _, b := range both {
		if n := b.Count("tasks adopted"); n != 0 {
			t.Errorf("a balancer has adopted tasks %d times", n)
		}
	}
	stop()
	clients.Wait()
	diesDuringOutage(t, server, both[0], both[1])
}

// diesDuringOutage kills a balancer while the database is down. The other one can't know
// that the silence has a reason of its own, and adopts the tasks a lease after the return.
func diesDuringOutage(t *testing.T, server *servers.Postgres, a, b *balancer) {
	t.Helper()
	a.client("pause", "count")
	a.accepts(&pb.EnqueueTask{Function: "count", TaskId: "last"})
	server.Stop(t)
	a.Signal(syscall.SIGKILL)
	a.Exit()
	testkit.Eventually(t, "the other balancer notices the outage", func() bool {
		return enqueued(t, b, &pb.EnqueueTask{Function: "count"}).GetError().GetReason() == "STORE_UNAVAILABLE"
	})
	returned := time.Now()
	server.Start(t)
	b.WaitLine("tasks adopted")
	if waited := time.Since(returned); waited < 6*time.Second {
		t.Errorf("tasks were adopted %v after the return of the database, want at least a lease of 6s", waited)
	}
	b.client("resume", "count")
	if got := b.finished("last"); string(got.GetResult()) != "1" {
		t.Errorf("the task of the dead balancer: %v", got)
	}
}
