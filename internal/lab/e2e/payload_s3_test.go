package e2e

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// While S3 is slow, hangs or is away, tasks with large payloads wait and then have the right
// result. Small ones continue beside them, at the same worker.
func TestPayload_S3SlowOrAway_SmallTasksContinue(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s3 := servers.SharedS3(t)
	ofBalancer, ofPeers := servers.NewRelay(t, s3.Address), servers.NewRelay(t, s3.Address)
	b := startBalancer(t, "--http", "", "--blobs",
		strings.Replace(s3.Bucket(t), s3.Address, ofBalancer.Address, 1)+"&public-endpoint=http://"+ofPeers.Address)
	startWorker(t, b, "w", "--exec", "copy=cat", "--slots", "4")
	c := dialClient(t, b.grpc)
	defer c.Close()

	payload := bytes.Repeat([]byte("reparto "), 1<<17)
	same := func(out *client.Output, err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
			return
		}
		defer out.Close()
		if got, err := io.ReadAll(out); err != nil || !bytes.Equal(got, payload) {
			t.Errorf("%d bytes came back as %d, %v", len(payload), len(got), err)
		}
	}
	large := func() <-chan struct{} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			same(c.SubmitLarge(t.Context(), client.Task{Function: "copy", Timeout: testkit.Patience}, bytes.NewReader(payload)))
		}()
		return done
	}
	small := func(beside <-chan struct{}) {
		t.Helper()
		out, err := c.Submit(t.Context(), client.Task{Function: "copy", Payload: []byte("small")})
		if err != nil || string(out.Result) != "small" {
			t.Errorf("a small task: %q, %v", out.Result, err)
		}
		if _, err := c.Enqueue(t.Context(), client.DurableTask{Function: "copy"}); err != nil {
			t.Error(err)
		}
		select {
		case <-beside:
			t.Error("the large task did not wait for S3")
		default:
		}
	}

	ofBalancer.Delay(500 * time.Millisecond) // a call takes a second
	<-large()
	ofBalancer.Delay(0)

	ofBalancer.Set(servers.Hang)
	waiting := large()
	small(waiting)
	ofBalancer.Set(servers.None)
	<-waiting

	stored, err := c.EnqueueLarge(t.Context(), client.DurableTask{Function: "late"}, bytes.NewReader(payload))
	if err != nil {
		t.Fatal(err)
	}
	ofBalancer.Set(servers.Cut)
	ofPeers.Set(servers.Cut)
	waiting = large()
	startWorker(t, b, "w2", "--exec", "late=cat")
	testkit.Eventually(t, "the worker has the stored task", func() bool {
		info, err := c.Get(t.Context(), stored.ID)
		return err == nil && info.State == client.Running
	})
	small(waiting)
	ofBalancer.Set(servers.None)
	ofPeers.Set(servers.None)
	<-waiting
	same(c.WaitLarge(t.Context(), stored.ID))
}
