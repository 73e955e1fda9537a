package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// smallDisk mounts a file system of 96 MiB in memory. If that is not permitted, it
// skips the test, or fails it if REPARTO_TEST_NEED lists "mount".
func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	mountSmallDisk(t, dir)
	return dir
}

// mountSmallDisk is like smallDisk, for a directory that exists.
func mountSmallDisk(t *testing.T, dir string) {
	t.Helper()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", dir).CombinedOutput(); err != nil {
		testkit.Missing(t, "mount", fmt.Errorf("%w: %s", err, out))
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v %s", err, out)
		}
	})
}

// enqueued enqueues one task and returns the answer.
func enqueued(t *testing.T, b *balancer, task *pb.EnqueueTask) *pb.Enqueued {
	t.Helper()
	resp, err := pb.NewTaskServiceClient(b.conn).Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{task}})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetResults()[0]
}

// takesTasks reports whether the balancer's health check for Enqueue succeeds.
func (b *balancer) takesTasks() bool {
	b.t.Helper()
	resp, err := healthpb.NewHealthClient(b.conn).Check(b.t.Context(), &healthpb.HealthCheckRequest{Service: "reparto.v1.TaskService/Enqueue"})
	if err != nil {
		b.t.Fatal(err)
	}
	return resp.GetStatus() == healthpb.HealthCheckResponse_SERVING
}

// TestNearlyFullDisk_TasksEndAndMakeRoom: new tasks are refused, and the health check
// and the balancer's info show it. Existing tasks run, finish and are deleted. That
// alone frees enough space for new tasks.
func TestNearlyFullDisk_TasksEndAndMakeRoom(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, size := range []int{16 << 10, 1 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			nearlyFull(t, size)
		})
	}
}

// nearlyFull fills a disk with tasks of one size, which must then free the space again.
func nearlyFull(t *testing.T, size int) {
	disk := smallDisk(t)
	b := startBalancer(t, "--store", "file:"+filepath.Join(disk, "data"), "--store-min-free", "41943040", "--store-check", "100ms")
	stored := 0
	// store enqueues a task of so many bytes, and reports false when there is no room.
	store := func(size int) bool {
		numbers := make([]byte, size)
		for i := range numbers {
			numbers[i] = "0123456789"[rand.IntN(10)]
			if i%10 == 0 {
				numbers[i] = ','
			}
		}
		numbers[0], numbers[len(numbers)-1] = '1', '1'
		e := enqueued(t, b, &pb.EnqueueTask{Function: "sum", Payload: numbers, Retention: durationpb.New(time.Second)})
		if e.GetError() == nil {
			stored++
			return true
		}
		if e.GetError().GetReason() != "STORE_UNAVAILABLE" || e.GetError().GetRetryAfterMs() == 0 {
			t.Fatalf("on a nearly full disk: %v", e)
		}
		return false
	}
	testkit.Eventually(b.t, "health and info say that no new task is taken", func() bool {
		for n := size; n >= 4; n /= 4 { // after a refusal, there may be room for smaller tasks
			for store(n) {
			}
		}
		return !b.takesTasks() && strings.Contains(b.info().GetStoreError(), "no new task is stored")
	})
	t.Logf("%d tasks were stored", stored)
	startWorker(t, b, "w")
	if got := outcome(t, submit(t.Context(), b.conn, "sum", "3,4")); got.GetText() != "7" {
		t.Errorf("Submit on a nearly full disk: %v", got)
	}
	testkit.Eventually(b.t, "the tasks end, are forgotten, and new ones are taken", func() bool {
		return b.takesTasks() && b.info().GetStoreError() == ""
	})
	b.accepts(&pb.EnqueueTask{Function: "sum", Payload: []byte("1,2")}) // a compaction may take the space for a moment
}

// TestFullDisk_DurableTasksStop: below the lower threshold, durable tasks stop while
// submitted ones continue. When there is space again, the balancer recovers by itself.
func TestFullDisk_DurableTasksStop(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	disk := smallDisk(t)
	b := startBalancer(t, "--store", "file:"+filepath.Join(disk, "data"), "--store-min-free", "67108864", "--store-stop-free", "67108864", "--store-check", "100ms")
	startWorker(t, b, "w")
	small := &pb.EnqueueTask{Function: "sum", Payload: []byte("1,2")}
	before := enqueued(t, b, small)
	if before.GetError() != nil || !b.takesTasks() {
		t.Fatalf("with room on the disk: %v, healthy: %v", before, b.takesTasks())
	}
	filler := filepath.Join(disk, "filler")
	if err := os.WriteFile(filler, make([]byte, 60<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(b.t, "it is seen without a task", func() bool {
		return !b.takesTasks() && strings.Contains(b.info().GetStoreError(), "no durable task starts")
	})
	if refused := enqueued(t, b, small).GetError(); refused.GetReason() != "STORE_UNAVAILABLE" || refused.GetRetryAfterMs() == 0 {
		t.Errorf("on a full disk: %v", refused)
	}
	if got := outcome(t, submit(t.Context(), b.conn, "sum", "3,4")); got.GetText() != "7" {
		t.Errorf("Submit on a full disk: %v", got)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(b.t, "it is well again", func() bool { return b.takesTasks() && b.info().GetStoreError() == "" })
	after := enqueued(t, b, small)
	for _, e := range []*pb.Enqueued{before, after} {
		resp, err := pb.NewTaskServiceClient(b.conn).WaitTask(t.Context(), &pb.WaitTaskRequest{TaskId: e.GetTaskId()})
		if err != nil || string(resp.GetTask().GetResult()) != "3" {
			t.Errorf("%v: %v, %v", e, resp, err)
		}
	}
}

// TestDataDirectory_Vanishes_IsSeen: the balancer notices it within seconds, even
// without tasks. It continues when the directory is back.
func TestDataDirectory_Vanishes_IsSeen(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	b := startBalancer(t, "--store", "file:"+dir)
	e := enqueued(t, b, &pb.EnqueueTask{Function: "sum", Payload: []byte("1,2")})
	if err := os.Rename(dir, dir+"-away"); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(b.t, "it is seen", func() bool { return strings.Contains(b.info().GetStoreError(), "put it back") })
	if _, err := os.Stat(dir); err == nil {
		t.Error("an empty directory was made in its place")
	}
	if err := os.Rename(dir+"-away", dir); err != nil {
		t.Fatal(err)
	}
	startWorker(t, b, "w")
	resp, err := pb.NewTaskServiceClient(b.conn).WaitTask(t.Context(), &pb.WaitTaskRequest{TaskId: e.GetTaskId()})
	if err != nil || string(resp.GetTask().GetResult()) != "3" {
		t.Errorf("%v, %v", resp, err)
	}
}

// fill uses up all free space of a disk, and returns a function that frees it.
func fill(t *testing.T, disk string) (makeRoom func()) {
	t.Helper()
	f, err := os.Create(filepath.Join(disk, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); len(block) > 0; { // halve the block after each error, until not even one byte fits
		if _, err := f.Write(block); err != nil {
			block = block[:len(block)/2]
		}
	}
	return func() {
		if err := os.Remove(f.Name()); err != nil {
			t.Fatal(err)
		}
	}
}

// A second balancer refuses to use the first one's directory and reports the reason.
func TestStart_DirectoryInUse_EndsWithReason(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := "file:" + t.TempDir()
	startBalancer(t, "--store", dir)
	second := start(t, "balancer", "--grpc", "127.0.0.1:0", "--legacy-clients", "", "--legacy-workers", "", "--store", dir)
	second.WaitLine(`balancer: .*in use by another`)
	if code := second.Exit(); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
}
