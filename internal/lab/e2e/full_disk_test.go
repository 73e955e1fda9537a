package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func wantSuccess(t *testing.T, b *balancer, id string) {
	t.Helper()
	resp, err := pb.NewTaskServiceClient(b.conn).WaitTask(t.Context(), &pb.WaitTaskRequest{TaskId: id})
	if err != nil || resp.GetTask().GetState() != pb.TaskState_TASK_STATE_SUCCEEDED {
		t.Errorf("%s: %v, %v", id, resp.GetTask().GetState(), err)
	}
}

func TestStart_NoByteFree_ServesAndRecovers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	disk := smallDisk(t)
	startOn := func(dir string) *balancer {
		return startBalancer(t, "--store", "file:"+filepath.Join(disk, dir), "--store-min-free", "16777216", "--store-check", "100ms")
	}
	b := startOn("data")
	id := enqueued(t, b, &pb.EnqueueTask{Function: "echo", Payload: make([]byte, 1<<20)}).GetTaskId()
	b.Signal(syscall.SIGKILL)
	b.Exit()
	if err := os.Remove(filepath.Join(disk, "data", "reserve")); err != nil {
		t.Fatal(err)
	}
	makeRoom := fill(t, disk)

	used, fresh := startOn("data"), startOn("new")
	for _, b := range []*balancer{used, fresh} {
		startWorker(t, b, "w")
		if got := outcome(t, submit(t.Context(), b.conn, "sum", "3,4")); got.GetText() != "7" {
			t.Errorf("Submit on a full disk: %v", got)
		}
		if e := enqueued(t, b, &pb.EnqueueTask{Function: "echo"}).GetError(); e.GetReason() != "STORE_UNAVAILABLE" {
			t.Errorf("Enqueue on a full disk: %v", e)
		}
		testkit.Eventually(t, "the health shows it", func() bool { return !b.takesTasks() })
	}
	if resp, err := pb.NewTaskServiceClient(used.conn).GetTask(t.Context(), &pb.GetTaskRequest{TaskId: id}); resp.GetTask().GetState() != pb.TaskState_TASK_STATE_QUEUED {
		t.Errorf("the stored task is %v, %v", resp.GetTask().GetState(), err)
	}
	makeRoom()
	wantSuccess(t, used, id)
	testkit.Eventually(t, "the new store takes tasks", fresh.takesTasks)
	wantSuccess(t, fresh, enqueued(t, fresh, &pb.EnqueueTask{Function: "echo"}).GetTaskId())
}

// The results of a backlog need more space than the disk has. Large ones are in the segments,
// small ones in the tables; IDs in random order spread the deletions over all of these.
func TestFullDisk_ResultsOfABacklog_AreAllStoredInTurn(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, size := range []int{1 << 20, 12 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			flags := []string{"--store", "file:" + filepath.Join(smallDisk(t), "data"), "--store-min-free", "41943040", "--store-check", "100ms"}
			b := startBalancer(t, flags...)
			stored := int64(0)
			for ; ; stored++ {
				payload := make([]byte, size)
				rand.Read(payload)
				if enqueued(t, b, &pb.EnqueueTask{TaskId: rand.Text(), Function: "echo", Payload: payload, Retention: durationpb.New(3 * time.Second)}).GetError() != nil {
					break
				}
			}
			startWorker(t, b, "w", "--slots", "4")
			testkit.Eventually(t, "the store has no room for results, or needs none", func() bool {
				return strings.Contains(b.info().GetStoreError(), "the disk is full") || b.info().GetQueued() == 0
			})
			t.Logf("%d tasks were stored, and %d wait: %s", stored, b.info().GetQueued(), b.info().GetStoreError())
			b.Signal(syscall.SIGKILL)
			b.Exit()
			b = startBalancerAt(t, b.grpc, flags...)
			testkit.Eventually(t, "all tasks have run, and new ones are taken", func() bool {
				i := b.info()
				return i.GetQueued()+i.GetRunning()+i.GetScheduled() == 0 && i.GetStoreError() == ""
			})
			b.accepts(&pb.EnqueueTask{TaskId: "new", Function: "echo"}) // a compaction may take the space for a moment
			wantSuccess(t, b, "new")
		})
	}
}
