package server

import (
	"context"
	"crypto/sha256"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// prepare begins the upload of a payload for a task.
func (b *blobServer) prepare(t *testing.T, id string) (_ *pb.PrepareUploadResponse, content string) {
	t.Helper()
	content = strings.Repeat("x", 1<<20)
	digest := sha256.Sum256([]byte(content))
	prepared, err := pb.NewPayloadServiceClient(b.conn).PrepareUpload(t.Context(), &pb.PrepareUploadRequest{
		Function: "upper", TaskId: id, SizeBytes: int64(len(content)), Sha256: digest[:],
	})
	if err != nil {
		t.Fatal(err)
	}
	return prepared, content
}

// sendPart returns the status of the answer, or 0 if the connection has broken.
func sendPart(t *testing.T, prepared *pb.PrepareUploadResponse, content string) int {
	t.Helper()
	part := blob.Part{Request: blob.Request{URL: prepared.GetParts()[0].GetUrl()}}
	return blobtest.Put(t.Context(), t, part, strings.NewReader(content), int64(len(content)))
}

// upload puts a payload for a task into the blob store, and returns its reference.
func (b *blobServer) upload(t *testing.T, id string) string {
	t.Helper()
	prepared, content := b.prepare(t, id)
	if code := sendPart(t, prepared, content); code != http.StatusOK {
		t.Fatalf("upload: status %d", code)
	}
	return prepared.GetRef()
}

// runJob enqueues a job, waits for its success, and returns the error of the request.
func (b *blobServer) runJob(t *testing.T, job *pb.EnqueueTask) error {
	t.Helper()
	resp, err := pb.NewTaskServiceClient(b.conn).RunTask(t.Context(), &pb.RunTaskRequest{Task: job})
	if err == nil && b.awaitEnd(t, resp.GetTask().GetTaskId()).GetState() != pb.TaskState_TASK_STATE_SUCCEEDED {
		t.Fatalf("the job has not succeeded: %v", resp)
	}
	return err
}

func (b *blobServer) mustRun(t *testing.T, job *pb.EnqueueTask) {
	t.Helper()
	if err := b.runJob(t, job); err != nil {
		t.Fatal(err)
	}
}

func (b *blobServer) deleteJob(t *testing.T, id string) {
	t.Helper()
	if _, err := pb.NewTaskServiceClient(b.conn).DeleteTask(t.Context(), &pb.DeleteTaskRequest{TaskId: id}); err != nil {
		t.Fatal(err)
	}
}

// wantCollected runs gc after a dry run, and checks how many objects both delete and keep.
func (b *blobServer) wantCollected(t *testing.T, deleted, kept int64) {
	t.Helper()
	for _, dryRun := range []bool{true, false} {
		got, err := pb.NewPayloadServiceClient(b.conn).CollectBlobs(t.Context(), &pb.CollectBlobsRequest{DryRun: dryRun})
		if err != nil || got.GetBlobs() != deleted || got.GetKeptBlobs() != kept {
			t.Fatalf("dry run %t: %v, %v; want %d deleted and %d kept", dryRun, got, err, deleted, kept)
		}
	}
	b.wantObjects(t, int(kept), 0)
}

// startWithUpper starts a balancer, and a worker whose function upper has a large result for a large payload.
func startWithUpper(t *testing.T, o Options) *blobServer {
	t.Helper()
	b := startBlobs(t, o)
	discard := func(_ context.Context, _ worker.Task, in io.Reader, _ io.Writer) error {
		_, err := io.Copy(io.Discard, in)
		return err
	}
	b.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper, "discard": discard}})
	return b
}

func TestBlobsGC_JobIsDeleted_FreesItsObjectsAndNoOthers(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*testing.T) string{
		"memory":     func(*testing.T) string { return "memory:" },
		"directory":  func(t *testing.T) string { return "file:" + t.TempDir() },
		"PostgreSQL": func(t *testing.T) string { return servers.SharedPostgres(t).Database(t) },
	} {
		t.Run(name, func(t *testing.T) {
			b := startWithUpper(t, Options{Store: store(t), Cluster: Cluster{Node: "a"}})
			b.mustRun(t, &pb.EnqueueTask{Function: "upper", PayloadRef: b.upload(t, "kept")})
			old := b.upload(t, "deleted")
			b.mustRun(t, &pb.EnqueueTask{Function: "upper", PayloadRef: old})
			pending := b.upload(t, "deleted") // for the next job with that ID
			b.wantCollected(t, 0, 5)

			b.deleteJob(t, "deleted")
			b.wantCollected(t, 2, 3)

			err := b.runJob(t, &pb.EnqueueTask{Function: "upper", PayloadRef: old})
			if !strings.Contains(status.Convert(err).Message(), "blob store") {
				t.Errorf("a job with the deleted object: %v", err)
			}
			b.mustRun(t, &pb.EnqueueTask{Function: "upper", PayloadRef: pending})
		})
	}
}

func TestBlobsGC_DependentHasTheResult_FreesItOnlyWithTheDependent(t *testing.T) {
	t.Parallel()
	b := startWithUpper(t, Options{})
	b.mustRun(t, &pb.EnqueueTask{Function: "upper", PayloadRef: b.upload(t, "first")})
	b.mustRun(t, &pb.EnqueueTask{TaskId: "second", Function: "discard", After: &pb.After{TaskIds: []string{"first"}, Pipe: true}})

	b.deleteJob(t, "first")
	b.wantCollected(t, 1, 1)
	b.deleteJob(t, "second")
	b.wantCollected(t, 1, 0)
}

func TestBlobsGC_CallbackWaits_KeepsTheResult(t *testing.T) {
	t.Parallel()
	b := startWithUpper(t, Options{})
	b.mustRun(t, &pb.EnqueueTask{Function: "upper", PayloadRef: b.upload(t, "job"), OnFinish: &pb.Callback{Function: "absent"}})

	b.deleteJob(t, "job")
	b.wantCollected(t, 1, 1)
}

func TestBlobsGC_CallHasEnded_KeepsTheResultForItsCaller(t *testing.T) {
	t.Parallel()
	b := startWithUpper(t, Options{})
	payload := strings.Repeat("x", 1<<20)
	out, err := b.client.SubmitLarge(t.Context(), client.Task{Function: "upper"}, strings.NewReader(payload))
	if err != nil {
		t.Fatal(err)
	}

	b.wantCollected(t, 0, 2)
	wantUpper(t, out, payload)
}

func TestBlobsGC_TwoBalancers_FreesWhatTheOtherHasDeletedAndKeepsItsCall(t *testing.T) {
	t.Parallel()
	o := Options{Store: servers.SharedPostgres(t).Database(t), Blobs: Blobs{Location: "file:" + t.TempDir()}}
	o.Cluster.Node = "a"
	a := startBlobs(t, o)
	a.wantObjects(t, 0, 0) // so a has made up the tag, and its gc does not wait
	o.Cluster.Node = "b"
	b := startWithUpper(t, o)
	ref := b.upload(t, "job")
	b.mustRun(t, &pb.EnqueueTask{Function: "upper", PayloadRef: ref})
	b.deleteJob(t, "job")
	testkit.Background(t, func(ctx context.Context) error { // only b knows this call
		_, _ = pb.NewTaskServiceClient(b.conn).Submit(ctx, &pb.SubmitRequest{Function: "absent", PayloadRef: ref})
		return nil
	})
	testkit.Eventually(t, "the call waits", func() bool { return b.dispatch.Info().Queued == 1 })

	a.wantCollected(t, 1, 1)
}

func TestBlobs_DirectoryRefusesWrites_IsAProblemUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	b := startBlobs(t, Options{})
	prepared, content := b.prepare(t, "job")
	u, err := task.ParseRef("ref", prepared.GetRef())
	if err != nil {
		t.Fatal(err)
	}
	day, _, _ := strings.Cut(u.Key, "/")
	made, _ := time.Parse(time.DateOnly, day)
	// Files take the places of the directories for that day, and for the next one in case midnight passes.
	var obstacles []string
	for _, name := range []string{day, made.AddDate(0, 0, 1).Format(time.DateOnly)} {
		obstacle := filepath.Join(b.dir, "objects", name)
		testkit.Eventually(t, "the check at the start has ended", func() bool { return os.WriteFile(obstacle, nil, 0o600) == nil })
		obstacles = append(obstacles, obstacle)
	}
	isListed := func() bool {
		facts, _ := b.services.Monitor().List()
		return slices.ContainsFunc(facts, func(f problem.Fact) bool { return f.Kind == problem.UploadsRefused })
	}

	if sendPart(t, prepared, content) == http.StatusOK {
		t.Fatal("the upload has succeeded")
	}
	testkit.Eventually(t, "the problem is listed", isListed)
	for _, obstacle := range obstacles {
		_ = os.Remove(obstacle) // the next step fails if it stays
	}
	testkit.Eventually(t, "the problem has ended", func() bool { return !isListed() })
}
