package postgres

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// BenchmarkBalancer compares calls of the SDK with the bare program. The balancer and the
// worker are processes of their own, so it reports no processor time.
func BenchmarkBalancer(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer", "worker"}}
	defer programs.Remove()
	b.Run("one", func(b *testing.B) { benchmarkOne(b, programs, 0) })
	b.Run("one-slower-disk", func(b *testing.B) { benchmarkOne(b, programs, 400*time.Microsecond) })
	b.Run("enqueue", func(b *testing.B) { benchmarkMany(b, programs, false) })
	b.Run("life", func(b *testing.B) { benchmarkMany(b, programs, true) })
}

// benchmarkOne reports median times with one task in flight. "relay" is the least that a
// server can do: it answers a gRPC call after the bare commit. delay is added to each commit.
func benchmarkOne(b *testing.B, programs *testkit.Binaries, delay time.Duration) {
	server := servers.NewPostgres(b)
	execute(b, server.URL("postgres"), "ALTER SYSTEM SET commit_siblings = 0", fmt.Sprint("ALTER SYSTEM SET commit_delay = ", delay.Microseconds()))
	_, bare, _ := openBesideAt(b, server)
	sdk, _ := startBalancer(b, programs, server.Database(b), false)
	var row atomic.Pointer[bareColumns]
	commit := func() { insertBare(b, bare, row.Load()) }
	sides := [...]func(){commit, startRelay(b, commit), func() {
		if _, err := sdk.Enqueue(b.Context(), smallTask); err != nil {
			b.Fatal(err)
		}
	}}
	var times [len(sides)][]time.Duration
	for b.Loop() {
		for i, call := range sides {
			for range 100 {
				row.Store(columnsOf(newTasks(1)))
				began := time.Now()
				call()
				times[i] = append(times[i], time.Since(began))
			}
		}
	}
	for i, unit := range []string{"bare-µs", "relay-µs", "µs"} {
		b.ReportMetric(median(times[i])*1e6, unit)
	}
	b.ReportMetric(median(times[2])/median(times[0]), "×bare")
	b.ReportMetric(0, "ns/op")
}

// startRelay starts a gRPC server that calls commit, and returns a function that calls the server.
func startRelay(b *testing.B, commit func()) (call func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	server := grpc.NewServer(grpc.NumStreamWorkers(2), grpc.StaticStreamWindowSize(1<<20))
	pb.RegisterTaskServiceServer(server, relay{commit: commit})
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	b.Cleanup(func() { server.Stop(); serving.Wait() })
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<20))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	return func() {
		if _, err := pb.NewTaskServiceClient(conn).Enqueue(b.Context(), &pb.EnqueueRequest{}); err != nil {
			b.Fatal(err)
		}
	}
}

type relay struct {
	pb.UnimplementedTaskServiceServer
	commit func()
}

func (r relay) Enqueue(context.Context, *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	r.commit()
	return &pb.EnqueueResponse{}, nil
}

// benchmarkMany reports rates with 1,024 tasks in flight. With finish, a round lasts until
// its tasks have outcomes.
func benchmarkMany(b *testing.B, programs *testkit.Binaries, finish bool) {
	const callers, tasks, group = 1024, 32768, 256
	server := servers.NewPostgres(b)
	_, bare, c := openBesideAt(b, server)
	sdk, _ := startBalancer(b, programs, server.Database(b), finish)
	for b.Loop() {
		var groups, ends []*bareColumns
		for range tasks / group {
			changes := newTasks(group)
			groups, ends = append(groups, columnsOf(changes)), append(ends, columnsOf(outcomesOf(changes)))
		}
		runtime.GC() // neither side pays for the garbage of the preparation
		c.measure(b, true, func() {
			for i := range groups {
				if insertBare(b, bare, groups[i]); finish {
					finishBare(b, bare, ends[i])
				}
			}
		})
		runtime.GC()
		c.measure(b, false, func() {
			if last := enqueue(b, sdk, callers, tasks/callers); finish {
				awaitAll(b, sdk, last)
			}
		})
	}
	c.reportRates(b, tasks)
}

var smallTask = client.DurableTask{Function: "echo", Payload: []byte("123456789")}

func startBalancer(b *testing.B, programs *testkit.Binaries, url string, withWorker bool) (*client.Client, *testkit.Process) {
	balancer, address := testkit.StartBalancer(b, programs.Path(b, "balancer"), "--http=", "--store", url)
	if withWorker {
		testkit.Start(b, exec.Command(programs.Path(b, "worker"), "--balancer", address, "--slots=1024"))
	}
	c, err := client.Dial(address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	return c, balancer
}

// enqueue lets each caller enqueue tasks one after another, and returns the last ID of each.
// Tasks run in order, so these finish last.
func enqueue(b *testing.B, c *client.Client, callers, each int) []string {
	last := make([]string, callers)
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			for range each {
				var err error
				if last[i], err = c.Enqueue(b.Context(), smallTask); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	return last
}

func awaitAll(b *testing.B, c *client.Client, ids []string) {
	for _, err := range c.WaitAll(b.Context(), ids) {
		if err != nil {
			b.Fatal(err)
		}
	}
}
