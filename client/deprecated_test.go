package client_test

import (
	"context"
	"iter"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

func only[T any](t *testing.T, list iter.Seq2[T, error]) T {
	t.Helper()
	var all []T
	for v, err := range list {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, v)
	}
	if len(all) != 1 {
		t.Fatalf("got %+v, want one", all)
	}
	return all[0]
}

func TestDeprecatedMethods_RealBalancer_StillWork(t *testing.T) {
	b, ctx := repartotest.Start(t), t.Context()
	running, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	b.Work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
		close(running)
		<-release
		return nil, nil
	}}, worker.Options{ID: "w", Slots: 3})
	c := b.Client()

	if was, err := c.Pause(ctx, "f"); was || err != nil {
		t.Fatalf("Pause: %v, %v", was, err)
	}
	if _, err := c.Enqueue(ctx, client.DurableTask{ID: "a", Function: "f"}); err != nil {
		t.Fatal(err)
	}
	if f := only(t, c.Functions(ctx)); f.Name != "f" || !f.Paused || f.Queued != 1 || f.Workers != 1 {
		t.Errorf("Functions: %+v", f)
	}
	if was, err := c.Resume(ctx, "f"); !was || err != nil {
		t.Fatalf("Resume: %v, %v", was, err)
	}
	testkit.Receive(t, "the task runs", running)
	if err := c.DrainWorker(ctx, "w"); err != nil {
		t.Fatal(err)
	}
	if w := only(t, c.Workers(ctx, "f")); w.ID != "w" || w.Slots != 3 || !w.Draining || len(w.Running) != 1 || w.Running[0].TaskID != "a" {
		t.Errorf("Workers: %+v", w)
	}

	peer := client.TextPeer{Kind: client.TextWorker, Address: "203.0.113.7", Port: "0.0.0.0:8889", Connections: 2, Tasks: 5, FirstSeen: time.Hour}
	if err := c.ReportTextPeers(ctx, client.TextAdapter{ID: "a1", Run: "r1"}, []client.TextPeer{peer}); err != nil {
		t.Fatal(err)
	}
	got := only(t, c.TextPeers(ctx))
	peer.Adapter, peer.FirstSeen, peer.LastSeen = "a1", max(got.FirstSeen, time.Hour), got.LastSeen
	if got != peer {
		t.Errorf("TextPeers: %+v, want %+v", got, peer)
	}
}
