package server

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/host/inmemory"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestEmbedded_OnlyReplicaStartsAgain_WaitsForNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		start := func(own *memory.Store) *linked {
			port := new(inmemory.Port)
			o := Options{Embedded: port, Cluster: Cluster{Store: sharedMemory{own}}, DrainTimeout: time.Second}
			s, err := Listen(o)
			if err != nil {
				t.Fatal(err)
			}
			b := &linked{t: t, s: s, stop: testkit.Background(t, s.Run)}
			b.conn = testkit.Dial(t, siteAddress, append(worker.DialOptions(nil), grpc.WithContextDialer(port.Dial))...)
			b.Client = client.New(b.conn)
			t.Cleanup(func() { b.Close() })
			return b
		}
		first, g := start(store), newGate()
		first.work(worker.Handlers{"f": g.run}, 1)
		if _, err := first.Enqueue(t.Context(), client.DurableTask{ID: "t", Function: "f"}); err != nil {
			t.Fatal(err)
		}
		g.wait(t, 1)
		if err := first.stop(); err != nil { // the store still has the task as running
			t.Fatal(err)
		}
		began, second := time.Now(), start(store.Share())
		second.work(worker.Handlers{"f": opened().run}, 1)
		out, err := second.Wait(t.Context(), "t")
		if took := time.Since(began); out.Attempt != 2 || took > 3*time.Second {
			t.Errorf("attempt %d has ended with %v after %v; want the second at once", out.Attempt, err, took)
		}
	})
}
