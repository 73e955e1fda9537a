package api_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/store/memory"
)

// withOutput returns services with a running task "a" that has sent n large items.
func withOutput(t *testing.T, a *account.Account, n uint64) *api.Services {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	s := api.New(d, api.Options{Account: a})
	if _, err := s.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: "a", Function: "f"}}}); err != nil {
		t.Fatal(err)
	}
	ses, err := d.Attach(dispatch.Registration{Functions: []string{"f"}, Slots: 1})
	var f dispatch.Frame
	for err == nil && len(f.Assign) == 0 {
		err = ses.Next(&f)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		item := output.Item{Position: output.Position{Number: i + 1}, Kind: output.Data, Body: make([]byte, output.MaxItem)}
		ses.Output([]dispatch.Output{{Token: f.Assign[0].Token, Items: []output.Item{item}}})
	}
	return s
}

func TestStreamOutput_OthersTakeTheMemory_WaitsBrieflyAndLosesNothing(t *testing.T) {
	for taken, refused := range map[time.Duration]bool{time.Second: false, 3 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			const items, limit = 40, 8 << 20
			a := &account.Account{}
			a.SetLimit(limit)
			others, last := a.Open(account.Readers, ""), uint64(0)
			err := withOutput(t, a, items).StreamOutput(t.Context(), &pb.ReadOutputRequest{TaskId: "a"}, func(m *pb.ReadOutputResponse) error {
				for _, it := range m.GetItems() {
					if last++; it.GetNumber() != last {
						t.Errorf("got item %d, want %d", it.GetNumber(), last)
					} else if last == 1 {
						others.Overdraw(limit)
						time.AfterFunc(taken, others.Release)
					}
				}
				return nil
			})
			if refused && (err == nil || !strings.Contains(err.Error(), "--memory")) || !refused && (err != nil || last != items) {
				t.Errorf("without memory for %v: %d items, and %v", taken, last, err)
			}
			if time.Sleep(taken); a.Usage().Total() != 0 {
				t.Errorf("%v stays counted", a.Usage())
			}
		})
	}
}

func TestStreamOutput_ReadersFillTheirReserve_AllGetTheOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, limit, arrivals = 200, 16 << 20, 2 * time.Second
		a := &account.Account{}
		s := withOutput(t, a, 20)
		a.SetLimit(limit)
		a.Set(account.Other, limit)
		began := time.Now()
		var all sync.WaitGroup
		var served atomic.Int32
		for n := range time.Duration(readers) {
			// The first response takes until the reserve is full. So the readers begin to wait one by one.
			send := func(*pb.ReadOutputResponse) error {
				time.Sleep(time.Until(began.Add(arrivals + 2*n*arrivals/readers)))
				return nil
			}
			all.Go(func() {
				time.Sleep(n * arrivals / readers)
				for time.Since(began) < 20*time.Second {
					if s.StreamOutput(t.Context(), &pb.ReadOutputRequest{TaskId: "a"}, send) == nil {
						served.Add(1)
						return
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		all.Wait()
		if served.Load() != readers {
			t.Errorf("%d of %d readers have got the output", served.Load(), readers)
		}
	})
}
