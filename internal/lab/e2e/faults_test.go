package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/faultfs"
	"reparto/internal/test/testkit"
)

// faultyBalancer is a balancer with a disk that fails on request. It is the test binary
// of internal/program/balancer, which calls the balancer's run function.
type faultyBalancer struct {
	*balancer
	control *os.File // its standard input
}

func startFaultyBalancer(t *testing.T, args ...string) *faultyBalancer {
	t.Helper()
	binary := binaries.Path(t, "faulty-balancer")
	if _, err := os.Stat(binary); err != nil {
		if out, err := exec.Command("go", "test", "-c", "-ldflags=-s -w", "-o", binary, "reparto/internal/program/balancer").CombinedOutput(); err != nil {
			t.Fatalf("build the balancer with a disk that breaks: %v\n%s", err, out)
		}
	}
	stdin, control, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { control.Close(); stdin.Close() })
	b := &balancer{t: t, Process: startIn(t, stdin, "/usr/bin/env", append([]string{"REPARTO_TEST_FAULTS=1", binary, "--grpc", "127.0.0.1:0", "--legacy-clients", "", "--legacy-workers", ""}, args...)...)}
	b.grpc = b.WaitLine(`listening for gRPC.*address=(\S+)`)[1]
	b.conn = dial(t, b.grpc)
	return &faultyBalancer{b, control}
}

func (b *faultyBalancer) tell(line string) {
	b.t.Helper()
	if _, err := fmt.Fprintln(b.control, line); err != nil {
		b.t.Fatal(err)
	}
}

// diskLoad enqueues and submits tasks until it is stopped.
type diskLoad struct {
	t         *testing.T
	tasks     pb.TaskServiceClient
	submitted atomic.Int64

	mu    sync.Mutex
	acked []string // ids
}

// run starts the load. It returns a function that stops it and waits for its end.
func (l *diskLoad) run() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	for range 4 {
		running.Go(func() { l.enqueue(ctx) })
	}
	running.Go(func() {
		pace := time.NewTicker(5 * time.Millisecond)
		defer pace.Stop()
		for ; ctx.Err() == nil; <-pace.C {
			text := "3,4"
			limited, done := context.WithTimeout(ctx, testkit.Patience)
			resp, err := l.tasks.Submit(limited, &pb.SubmitRequest{Function: "sum", OptionalText: &pb.SubmitRequest_Text{Text: text}})
			done()
			if ctx.Err() == nil && (err != nil || resp.GetText() != "7") {
				l.t.Errorf("Submit: %v, %v", resp, err)
				return
			}
			l.submitted.Add(1)
		}
	})
	return func() { cancel(); running.Wait() }
}

// enqueue enqueues tasks that are so large that the store often replaces its files.
func (l *diskLoad) enqueue(ctx context.Context) {
	large := []byte(strings.Repeat("1,", 64<<10) + "1") // goes to a segment
	for n := 1; ctx.Err() == nil; n++ {
		payload := large
		if n%32 != 0 {
			payload = large[:30<<10+1]
		}
		resp, err := l.tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "sum", Payload: payload}}})
		if err != nil {
			if ctx.Err() == nil {
				l.t.Errorf("Enqueue: %v", err)
			}
			return
		}
		switch r := resp.GetResults()[0]; r.GetError().GetReason() {
		case "":
			l.mu.Lock()
			l.acked = append(l.acked, r.GetTaskId())
			l.mu.Unlock()
		case "STORE_UNAVAILABLE": // try again after a pause
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
			}
		default:
			l.t.Errorf("Enqueue: %v", r.GetError())
			return
		}
	}
}

func (l *diskLoad) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// check waits for the outcomes of all acknowledged tasks.
func (l *diskLoad) check(tasks pb.TaskServiceClient) {
	l.t.Helper()
	for _, id := range l.acked {
		ctx, cancel := context.WithTimeout(l.t.Context(), testkit.Patience)
		resp, err := tasks.WaitTask(ctx, &pb.WaitTaskRequest{TaskId: id})
		cancel()
		if err != nil || resp.GetTask().GetState() != pb.TaskState_TASK_STATE_SUCCEEDED {
			l.t.Fatalf("the acknowledged task %s is lost: %v, %v", id, resp.GetTask().GetState(), err)
		}
	}
}

// diskFaults returns faults in all operations with which the store replaces its files.
// Each operation fails once, fails until the disk is repaired, fails after it took
// effect, or hangs.
func diskFaults() (faults []faultfs.Fault) {
	for _, f := range []faultfs.Fault{
		{Op: faultfs.Create, Name: ".seg"}, {Op: faultfs.Write, Name: ".seg"}, {Op: faultfs.Sync, Name: ".seg"}, {Op: faultfs.Close, Name: ".seg"},
		{Op: faultfs.Create, Name: ".sst"}, {Op: faultfs.Write, Name: ".sst"}, {Op: faultfs.Sync, Name: ".sst"},
		{Op: faultfs.Close, Name: ".sst"}, {Op: faultfs.Write, Name: "MANIFEST"}, {Op: faultfs.Sync, Name: "data"}, {Op: faultfs.Remove},
	} {
		for _, kind := range []faultfs.Kind{faultfs.Fails, faultfs.FailsAfter, faultfs.Hangs} {
			f.Kind, f.Times = kind, 0
			faults = append(faults, f)
			if kind == faultfs.Fails {
				f.Times = 1
				faults = append(faults, f)
			}
		}
	}
	return faults
}

// TestDiskFaults_UnderLoad_LoseNothing: during any disk fault, the balancer keeps
// running and Submit works. Each acknowledged task gets its outcome, also after a kill.
func TestDiskFaults_UnderLoad_LoseNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	b := startFaultyBalancer(t, "--store", "file:"+dir, "--store-limit", "1s", "--store-check", "100ms", "--store-min-free", "0")
	startWorker(t, b.balancer, "w", "--slots", "32")
	l := &diskLoad{t: t, tasks: pb.NewTaskServiceClient(b.conn)}
	stop := l.run()
	defer stop()
	for faults := range slices.Chunk(diskFaults(), testkit.Scale(9, 1)) { // every ninth has each kind of fault
		f := faults[0]
		began := time.Now()
		b.tell(f.String())
		b.WaitLine("fault met: " + f.String() + "$")
		submitted := l.submitted.Load()
		testkit.Eventually(b.t, "Submit goes on with "+f.String(), func() bool { return l.submitted.Load() > submitted+5 })
		if f.Kind == faultfs.Hangs && f.Name == ".seg" {
			testkit.Eventually(b.t, "a hung disk is seen", func() bool { return b.info().GetStoreError() != "" })
		}
		b.tell("mend")
		acked := l.count()
		testkit.Eventually(b.t, "tasks are enqueued again after "+f.String(), func() bool { return l.count() > acked+5 })
		if t.Failed() {
			t.Fatalf("with %s", f)
		}
		t.Logf("%-28s %v", f, time.Since(began).Round(time.Millisecond))
	}
	stop()
	l.check(l.tasks)
	b.Signal(syscall.SIGKILL)
	b.Exit()
	after := startBalancer(t, "--store", "file:"+dir)
	l.check(pb.NewTaskServiceClient(after.conn))
	t.Logf("%d tasks enqueued, %d submitted", len(l.acked), l.submitted.Load())
}
