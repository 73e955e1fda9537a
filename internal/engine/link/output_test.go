package link

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// emit sends the items from first to last, of a hundred bytes each.
func (w *worker) emit(a dispatch.Assignment, first, last uint64) {
	o := dispatch.Output{Token: a.Token}
	for n := first; n <= last; n++ {
		o.Items = append(o.Items, output.Item{Position: output.Position{Number: n}, Kind: output.Data, Body: make([]byte, 100)})
	}
	w.Output([]dispatch.Output{o})
}

// finishWithOutput answers the task "t", and checks that its holder has all its items.
func finishWithOutput(t *testing.T, w *worker, holder, peer *node, items uint64) {
	t.Helper()
	a := w.task(t, 0)
	w.Results([]dispatch.Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte("done"), OutputItems: items}})
	wantSucceeded(t, holder, "t")
	r := holder.Outputs().Open("t", output.Request{Kinds: output.Kinds(0).With(output.Data)})
	defer r.Close()
	for got := uint64(0); got < items; {
		b, ok, err := r.Next(t.Context())
		if got += uint64(len(b.Items)); !ok || b.Skipped > 0 || r.Position() != (output.Position{Attempt: 1, Number: got}) {
			t.Fatalf("after %d items the position is %v, with %d skipped: %v", got, r.Position(), b.Skipped, err)
		}
	}
	if time.Sleep(time.Minute); peer.Outputs().Stats().Bytes != 0 {
		t.Errorf("the peer still has %+v", peer.Outputs().Stats())
	}
}

func TestOutput_MessagesLostRepeatedAndDelayed_ArrivesWhole(t *testing.T) {
	for seed := range testkit.Scale[uint64](5, 50) {
		synctest.Test(t, func(t *testing.T) {
			n, r := newNetwork(), rand.New(rand.NewPCG(seed, 0))
			a, b := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
			w := b.work(t, "w", 1, nil, "f")
			meet()
			a.enqueue(t, "t")
			assigned := w.task(t, 0)
			n.disturb(func(_, _ string, m *linkpb.Message) fate {
				if p := r.IntN(20); m.Report == nil {
					return fate{lose: p == 0, repeat: p == 1, delay: time.Duration(btoi(p == 2)) * time.Second}
				}
				return fate{}
			})
			for i := range uint64(100) {
				w.emit(assigned, 3*i+1, 3*i+3)
				time.Sleep(50 * time.Millisecond)
			}
			w.emit(assigned, 290, 5000) // more than fit into a message
			finishWithOutput(t, w, a, b, 5000)
		})
	}
}

func TestOutput_OwnerIsKilled_ReachesTheAdopter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, shared := newNetwork(), memory.New()
		a, b := startMember(t, n, "a", shared), startMember(t, n, "b", shared.Share())
		peer := start(t, n, "c", dispatch.Options{}, Options{})
		w := peer.work(t, "w", 1, nil, "f")
		meet()
		a.enqueue(t, "t")
		w.emit(w.task(t, 0), 1, 5)
		time.Sleep(time.Second)
		w.emit(w.task(t, 0), 6, 10)
		a.kill()
		w.emit(w.task(t, 0), 11, 15)
		finishWithOutput(t, w, b, peer, 15)
	})
}
