package e2e

import (
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// The drain timeout and the wait for workers are so long that the test can't pass by their ends.
func TestBalancer_RestartBesideALongDurableTask_ChargesNoTask(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := t.TempDir()
	flags := []string{"--store", "file:" + dir + "/data", "--drain-timeout", "1h", "--send-limit", "1h", "--worker-wait", "1h"}
	b := startBalancer(t, flags...)
	w := startWorker(t, b, "w", "--builtin", "--slots", "2", "--exec", "hold=until [ -e "+dir+"/go ]; do sleep 0.05; done")
	id := enqueued(t, b, &pb.EnqueueTask{Function: "hold"}).GetTaskId()
	waited := make(chan error, 1)
	go func(tasks pb.TaskServiceClient) {
		_, err := tasks.WaitTask(t.Context(), &pb.WaitTaskRequest{TaskId: id})
		waited <- err
	}(pb.NewTaskServiceClient(b.conn))
	testkit.Eventually(t, "the task runs", func() bool { return b.running("w") == 1 })
	outcome(t, submit(t.Context(), b.conn, "sum", "1")) // so the assignment before it was sent

	b.Signal(syscall.SIGTERM)
	if code := b.Exit(); code != 0 || status.Code(<-waited) != codes.Unavailable {
		t.Fatalf("the balancer ended with %d", code)
	}
	w.Signal(testkit.SIGSTOP)
	b = startBalancerAt(t, b.grpc, flags...)
	tasks, early := pb.NewTaskServiceClient(b.conn), make(chan error, 1)
	go func() {
		_, err := tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "echo", FailFast: true})
		early <- err
	}()
	testkit.Eventually(t, "a task that fails fast waits", func() bool { return b.info().GetQueued() == 1 })
	if _, err := tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "unknown", FailFast: true, Timeout: durationpb.New(50 * time.Millisecond)}); reason(err) != "NO_WORKER" {
		t.Errorf("a task without a worker ended with %v", err)
	}
	w.Signal(testkit.SIGCONT)
	if err := <-early; err != nil {
		t.Errorf("a task right after the start ended with %v", err)
	}
	makeFile(t, dir, "go")
	resp, err := tasks.WaitTask(t.Context(), &pb.WaitTaskRequest{TaskId: id})
	if got := resp.GetTask(); got.GetState() != pb.TaskState_TASK_STATE_SUCCEEDED || len(got.GetAttempts()) != 1 {
		t.Errorf("got %v, %v; want a success in one attempt", got, err)
	}
}
