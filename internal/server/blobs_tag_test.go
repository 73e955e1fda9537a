package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/membroker"
	"reparto/internal/test/testkit/memnet"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// enqueueLarge enqueues a task whose payload and result are in the blob store.
func (b *blobServer) enqueueLarge(t *testing.T, id string) {
	t.Helper()
	payload := strings.NewReader(strings.Repeat("x", 1<<20))
	if _, err := b.client.EnqueueLarge(t.Context(), client.DurableTask{ID: id, Function: "upper"}, payload); err != nil {
		t.Fatal(err)
	}
}

func (b *blobServer) wantObjects(t *testing.T, own, foreign int) {
	t.Helper()
	counts := map[bool]int{}
	for object, err := range admin.New(b.client).Blobs(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if object.TaskID != "" { // else it is from the check at the start
			counts[object.Foreign]++
		}
	}
	if counts[false] != own || counts[true] != foreign {
		t.Errorf("%d objects are its own, and %d foreign; want %d and %d", counts[false], counts[true], own, foreign)
	}
}

func TestBlobs_SeveralStores_EachOwnsOnlyItsObjects(t *testing.T) {
	t.Parallel()
	blobs := Blobs{Location: "file:" + t.TempDir()}
	first, copied := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	database := servers.SharedPostgres(t).Database(t)
	objects := 0
	visit := func(name, store string, own int) {
		t.Run(name, func(t *testing.T) {
			b := startBlobs(t, Options{Store: store, Blobs: blobs, Cluster: Cluster{Node: name}})
			b.wantObjects(t, own, objects-own)
			b.enqueueLarge(t, name)
			objects++
			b.wantObjects(t, own+1, objects-own-1)
		})
	}

	visit("directory", "file:"+first, 0)
	visit("another-directory", "file:"+t.TempDir(), 0)
	visit("restarted", "file:"+first, 1)
	if err := os.CopyFS(copied, os.DirFS(first)); err != nil {
		t.Fatal(err)
	}
	visit("copy", "file:"+copied, 0)
	visit("memory", "memory:", 0)
	visit("more-memory", "memory:", 1)
	visit("database", database, 0)
	visit("same-database", database, 1)
}

func TestBlobs_TaskRunsAtALinkedBalancer_ResultBelongsToItsOwner(t *testing.T) {
	t.Parallel()
	var broker membroker.Broker
	blobs := Blobs{Location: "file:" + t.TempDir()}
	linked := func(name string) *blobServer {
		transport := broker.Connect(new(memnet.Gate), func() bool { return false })
		return startBlobs(t, Options{
			Store: "file:" + t.TempDir(), Blobs: blobs, Cluster: Cluster{Node: name}, Link: Link{Transport: transport},
		})
	}
	owner, peer := linked("owner"), linked("peer")
	peer.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})

	owner.enqueueLarge(t, "t")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	if _, err := owner.client.Wait(ctx, "t"); err != nil {
		t.Fatal(err)
	}

	owner.wantObjects(t, 2, 0)
	peer.wantObjects(t, 0, 2)
}

func TestBlobs_UploadAtABalancerWithAnotherStore_IsOnlyForCalls(t *testing.T) {
	t.Parallel()
	blobs := Blobs{Location: "file:" + t.TempDir()}
	first := startBlobs(t, Options{Store: "file:" + t.TempDir(), Blobs: blobs})
	second := startBlobs(t, Options{Store: "file:" + t.TempDir(), Blobs: blobs})
	second.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})
	digest := sha256.Sum256([]byte("x"))
	upload, err := pb.NewPayloadServiceClient(first.conn).PrepareUpload(t.Context(),
		&pb.PrepareUploadRequest{Function: "upper", TaskId: "t", SizeBytes: 1, Sha256: digest[:]})
	if err != nil {
		t.Fatal(err)
	}
	part := upload.GetParts()[0]
	signed := blob.Part{Request: blob.Request{URL: part.GetUrl(), Header: part.GetHeaders()}}
	blobtest.Put(t.Context(), t, signed, strings.NewReader("x"), 1)
	tasks := pb.NewTaskServiceClient(second.conn)

	job := &pb.EnqueueTask{Function: "upper", TaskId: "t", PayloadRef: upload.GetRef()}
	if _, err := tasks.RunTask(t.Context(), &pb.RunTaskRequest{Task: job}); !strings.Contains(fmt.Sprint(err), "another store") {
		t.Errorf("a job: %v", err)
	}
	call, err := tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "upper", TaskId: "t", PayloadRef: upload.GetRef()})
	if string(call.GetResult()) != "X" {
		t.Errorf("a call: %v, %v", call, err)
	}
}

func TestBlobs_CopyOfADatabase_OwnsNoObjectOfTheOriginal(t *testing.T) {
	t.Parallel()
	blobs := Blobs{Location: "file:" + t.TempDir()}
	postgres := servers.SharedPostgres(t)
	original := postgres.Database(t)
	visit := func(name, store string, own, foreign int) {
		t.Run(name, func(t *testing.T) {
			b := startBlobs(t, Options{Store: store, Blobs: blobs, Cluster: Cluster{Node: "a"}})
			b.enqueueLarge(t, name)
			b.wantObjects(t, own, foreign)
		})
	}

	visit("original", original, 1, 0)
	visit("dump", postgres.Restore(t, postgres.Dump(t, original)), 1, 1)
	visit("original-again", original, 2, 1)
}

func TestBlobs_DirectoryIsReplacedByItsSnapshot_OwnsNoEarlierObject(t *testing.T) {
	t.Parallel()
	blobs := Blobs{Location: "file:" + t.TempDir()}
	dir, snapshot := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshot")
	visit := func(name string, own, foreign int) {
		t.Run(name, func(t *testing.T) {
			b := startBlobs(t, Options{Store: "file:" + dir, Blobs: blobs})
			b.wantObjects(t, own, foreign)
			b.enqueueLarge(t, name)
		})
	}

	visit("before", 0, 0)
	if err := os.CopyFS(snapshot, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	visit("after", 1, 0)
	if err := errors.Join(os.RemoveAll(dir), os.Rename(snapshot, dir)); err != nil {
		t.Fatal(err)
	}
	visit("container", 0, 2)
}
