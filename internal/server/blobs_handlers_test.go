package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func (b *blobServer) awaitEnd(t *testing.T, id string) *pb.Task {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	resp, err := pb.NewTaskServiceClient(b.conn).WaitTask(ctx, &pb.WaitTaskRequest{TaskId: id, Blobs: true})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetTask()
}

func TestBlobs_HandlerIgnoresTheStopFromItsReader_ResultDoesNotCount(t *testing.T) {
	t.Parallel()
	b := startBlobs(t, Options{Store: "memory:"})
	count := func(ctx context.Context, _ worker.Task, in io.Reader, out io.Writer) error {
		<-ctx.Done()
		n, _ := io.Copy(io.Discard, in)
		_, err := fmt.Fprint(out, n)
		return err
	}
	b.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"count": count}})
	job := client.DurableTask{ID: "t", Function: "count", AttemptTimeout: 100 * time.Millisecond, MaxAttempts: 2}
	if _, err := b.client.EnqueueLarge(t.Context(), job, strings.NewReader(strings.Repeat("x", 1<<20))); err != nil {
		t.Fatal(err)
	}

	if got := b.awaitEnd(t, "t"); got.GetState() != pb.TaskState_TASK_STATE_FAILED {
		t.Errorf("the job is %v, with the result %q", got.GetState(), got.GetResult())
	}
}

func TestBlobs_LargeTextResult_KeepsItsMark(t *testing.T) {
	t.Parallel()
	b := startBlobs(t, Options{Store: "memory:"})
	text := func(context.Context, worker.Task, struct{}) (string, error) { return strings.Repeat("x", 4<<20), nil }
	b.work(t, worker.Handlers{"text": worker.JSON(text)}, worker.Options{})
	if _, err := b.client.Enqueue(t.Context(), client.DurableTask{ID: "t", Function: "text"}); err != nil {
		t.Fatal(err)
	}

	if got := b.awaitEnd(t, "t"); got.GetResultBlob() == nil || !got.GetResultJsonString() {
		t.Errorf("got %.300v", got)
	}
}
