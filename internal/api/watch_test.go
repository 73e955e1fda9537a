package api

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// Proxies and phones give up on a stream that is silent for long.
func TestWatch_NothingChanges_SendsAnEmptyResponseEvery15Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := dispatch.Open(dispatch.Options{Store: memory.New(), Heartbeat: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		s, began := New(d, Options{}), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
		defer cancel()
		var at []time.Duration
		var last uint64
		err = s.Watch(ctx, &pb.WatchTasksRequest{All: true}, func(m *pb.WatchTasksResponse) error {
			if m.Task != nil || m.Seq <= last {
				t.Errorf("%v after seq %d; want no task, and a position that goes on", m, last)
			}
			at, last = append(at, time.Since(began)), m.Seq
			return nil
		})
		if err == nil || len(at) != 4 || at[1] != watchSilence || at[3] != 3*watchSilence {
			t.Errorf("responses after %v, then %v", at, err)
		}
	})
}

// Clients that continue a watch and then do not read must not keep others from doing so.
func TestWatch_OthersDoNotRead_SendsWhatWasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		s := New(d, Options{})
		if _, err := s.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f"}}}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		gone := errors.New("the client has gone")
		watch := func(got func()) error {
			return s.Watch(ctx, &pb.WatchTasksRequest{All: true, AfterSeq: 1}, func(m *pb.WatchTasksResponse) error {
				if m.Task == nil {
					return nil
				}
				got()
				return gone
			})
		}
		var others sync.WaitGroup
		defer others.Wait()
		defer cancel()
		for range maxScans {
			others.Go(func() { _ = watch(func() { <-ctx.Done() }) })
		}
		synctest.Wait()
		if err := watch(func() {}); !errors.Is(err, gone) {
			t.Errorf("the watch ended without the task: %v", err)
		}
	})
}
