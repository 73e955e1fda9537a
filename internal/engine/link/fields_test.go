package link

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// recorder is a Backend that records the tasks of other balancers.
type recorder struct {
	Backend
	got chan task.Task
}

func (r *recorder) SubmitForeign(w dispatch.Waiter, batch []dispatch.ForeignSubmission) {
	for i := range batch {
		r.got <- batch[i].Task
	}
	r.Backend.SubmitForeign(w, batch)
}

func TestHandover_EveryField_ReachesThePeer(t *testing.T) {
	// Only the owner of a task reads these. Blobs, inputs, output and tags have tests of their own.
	ownersOnly := []string{"OwnID", "FreshID", "FailFast", "BlobIsBody", "AtMostOnce", "Stream", "HasMethodLimit", "Relayed", "HasNoTimeLimit", "Foreign", "ForeignInputs", "ForeignRepeat", "ForeignCounted", "MaxAttempts", "Fingerprint", "Durable", "Blob", "TakesBlob", "UploadResultAbove", "HasOutput", "HasSaves", "Paged", "Request"}
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a := start(t, n, "a", dispatch.Options{}, Options{})
		d, err := dispatch.Open(dispatch.Options{})
		if err != nil {
			t.Fatal(err)
		}
		peer := &recorder{d, make(chan task.Task, 1)}
		ctx, stop := context.WithCancel(t.Context())
		b := &node{Dispatcher: d, Link: New(peer, n.join("queue-b"), Options{Name: "b"}), stop: stop}
		b.running.Go(func() { b.err = b.Run(ctx) })
		defer b.close()

		var sent task.Task
		testkit.Fill(t, &sent, ownersOnly...)
		sent.Priority, sent.MaxAttempts, sent.Deadline = 2, 1, time.Now().Add(time.Hour)
		b.work(t, "w", 1, nil, sent.Function)
		meet()
		a.submit(t, newClient(), 1, sent)
		got := <-peer.got
		if late := got.Deadline.Sub(sent.Deadline); late >= 0 && late <= time.Millisecond { // the time on the way
			got.Deadline = sent.Deadline
		}
		for _, line := range testkit.Differences(got, sent, ownersOnly...) {
			t.Error(line)
		}
	})
}
