package link

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

const someMethod = "/a.B/C"

func newMethodCall() task.Task {
	t := newTask(someMethod)
	t.AtMostOnce, t.MaxAttempts = true, 1
	return t
}

func TestMethod_AtAPeer_KeepsItsProperties(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := newNetwork(), newClient()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w, get := b.work(t, "w", 1, nil, someMethod), []string{"/a.B/Get"}
		if _, err := b.Attach(dispatch.Registration{Slots: 1, Functions: get, Repeatable: get}); err != nil {
			t.Fatal(err)
		}
		meet()
		for name, want := range map[string]bool{someMethod: false, get[0]: true} {
			if m, _ := a.FindMethod(name); !m.Offered || m.Repeatable != want {
				t.Errorf("%s: %+v", name, m)
			}
		}
		for i, f := range []*task.Failure{nil, {Reason: "RPC_STATUS", Status: "\x08\xff"}} {
			a.submit(t, c, uint64(i), newMethodCall())
			got := w.task(t, i)
			a.end.connect(false) // a short interruption does not fail the call
			a.end.connect(true)
			meet()
			w.Results([]dispatch.Result{{TaskID: got.TaskID, Attempt: got.Attempt, Token: got.Token, Failure: f, Metadata: map[string]string{"k": "v"}}})
			if o := c.outcome(t, uint64(i)); o.Metadata["k"] != "v" || fmt.Sprint(o.Failure) != fmt.Sprint(f) {
				t.Errorf("got %+v with %+v", o, o.Failure)
			}
		}
	})
}

func TestMethod_LostAtAPeer_IsNotRepeated(t *testing.T) {
	for name, lose := range map[string]func(*testing.T, *node, *worker){
		"worker": func(_ *testing.T, _ *node, w *worker) { w.Detach(dispatch.ErrBroken) },
		"peer":   func(_ *testing.T, b *node, _ *worker) { b.kill() },
		"link":   func(_ *testing.T, b *node, _ *worker) { b.end.connect(false) },
		"worker of a stopping peer": func(t *testing.T, b *node, w *worker) {
			time.AfterFunc(time.Second, func() { w.Detach(dispatch.ErrBroken) })
			_ = b.Dispatcher.Drain(t.Context())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, c := newNetwork(), newClient()
				a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
				w := b.work(t, "w", 1, nil, someMethod)
				meet()
				a.submit(t, c, 1, newMethodCall())
				w.task(t, 0)
				spare := a.work(t, "spare", 1, takes(0, "again"), someMethod)
				lose(t, b, w)
				if o := c.outcome(t, 1); o.Failure == nil || o.Failure.Reason != task.ReasonWorkerLost || spare.count() != 0 {
					t.Errorf("got %+v, and %d more runs", o, spare.count())
				}
			})
		})
	}
}

func TestMethod_LinksFail_RunsAtMostOnce(t *testing.T) {
	for seed := range cmp.Or(*seeds, 20) / 4 {
		synctest.Test(t, func(t *testing.T) {
			const calls = 200
			n, c, r, o := newNetwork(), newClient(), rand.New(rand.NewPCG(seed, 0)), Options{Grace: 2 * time.Second}
			a := start(t, n, "a", dispatch.Options{}, o)
			var ran sync.Map
			for _, name := range []string{"b", "c"} {
				start(t, n, name, dispatch.Options{}, o).work(t, name, 4, func(x dispatch.Assignment) dispatch.Result {
					if _, twice := ran.LoadOrStore(x.TaskID, true); twice {
						t.Errorf("seed %d: %s ran twice", seed, x.TaskID)
					}
					return takes(300*time.Millisecond, "done")(x)
				}, someMethod)
			}
			meet()
			n.disturb(func(_, _ string, _ *linkpb.Message) fate {
				p := r.IntN(20)
				return fate{lose: p == 0, repeat: p == 1, delay: time.Duration(btoi(p == 2)*r.IntN(3000)) * time.Millisecond}
			})
			for i := range uint64(calls) {
				a.submit(t, c, i, newMethodCall())
			}
			time.AfterFunc(time.Second, func() { a.end.connect(false) })
			time.AfterFunc(5*time.Second, func() { a.end.connect(true) })
			for i := range uint64(calls) {
				if o := c.outcome(t, i); o.State != task.Succeeded && (o.Failure == nil || o.Failure.Reason != task.ReasonWorkerLost) {
					t.Errorf("seed %d: %+v", seed, o)
				}
			}
		})
	}
}
