package e2e

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// cpu returns the processor time that the balancer has used.
func (b *balancer) cpu() time.Duration {
	b.t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", b.Cmd.Process.Pid))
	if err != nil {
		b.t.Skipf("no processor times: %v", err)
	}
	var ticks int
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	for _, f := range fields[11:13] { // user and system time
		n, err := strconv.Atoi(f)
		if err != nil {
			b.t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * (time.Second / 100) // USER_HZ is 100 on Linux
}

// Waiting is cheap also at a balancer that holds none of the tasks.
func TestCluster_TenThousandWaitsAtTheOtherBalancer_UseLittleProcessorTime(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	patient := []string{"--lease", "1m", "--store-limit", "1m"} // all waits begin with a read, at once
	a, b := startNode(t, url, "a", patient...), startNode(t, url, "b", patient...)
	const tasks = 10_000
	var ids []string
	for len(ids) < tasks {
		batch := make([]*pb.EnqueueTask, 1000)
		for i := range batch {
			batch[i] = &pb.EnqueueTask{Function: "sum", Payload: []byte("1,2")}
		}
		resp, err := pb.NewTaskServiceClient(a.conn).Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: batch})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range resp.GetResults() {
			ids = append(ids, r.GetTaskId())
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	var waits sync.WaitGroup
	defer waits.Wait()
	defer cancel()
	var returned, done atomic.Int64
	var connections [4]*grpc.ClientConn
	for i := range connections {
		connections[i] = dial(t, b.grpc)
	}
	for i, id := range ids {
		wait, err := connections[i%len(connections)].NewStream(ctx, &grpc.StreamDesc{}, pb.TaskService_WaitTask_FullMethodName)
		if err == nil {
			err = wait.SendMsg(&pb.WaitTaskRequest{TaskId: id, Timeout: durationpb.New(10 * time.Minute)})
		}
		if err != nil {
			t.Fatal(err)
		}
		waits.Go(func() {
			var resp pb.WaitTaskResponse
			if err := wait.RecvMsg(&resp); err != nil && ctx.Err() == nil {
				t.Errorf("WaitTask: %v", err)
			}
			if returned.Add(1); string(resp.GetTask().GetResult()) == "3" {
				done.Add(1)
			}
		})
	}

	span, most := testkit.Scale(3*time.Second, 10*time.Second), 0.1
	testkit.Eventually(t, "10,000 waits use under a tenth of a core", func() bool { // the first seconds include their beginning
		began, before := time.Now(), b.cpu()
		time.Sleep(span)
		used := float64(b.cpu()-before) / float64(time.Since(began))
		t.Logf("%.1f %% of a core", 100*used)
		return used < most
	})
	if n := returned.Load(); n > 0 {
		t.Fatalf("%d waits have returned before a worker came", n)
	}
	startWorker(t, a, "w")
	testkit.Eventually(t, "all waits return the outcomes", func() bool { return done.Load() == tasks })
}
