package link

import (
	"testing"
	"testing/synctest"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// refusalRig is a test setup with two balancers: `owner` stores a task, and a worker connected to `peer` runs it.
type refusalRig struct {
	network     *network
	owner, peer *node
	store       *memory.Store
	worker      stepWorker
	assigned    dispatch.Assignment
}

func (r *refusalRig) saveWithoutMemory() {
	others := r.peer.Account().Open(account.Calls, "")
	others.Overdraw(1 << 30)
	r.worker.save(r.assigned)
	others.Release()
}

func (r *refusalRig) send(s dispatch.Save, request string) {
	s.Token, s.Number = r.assigned.Token, 1
	s.Encode = func() (_, _ []byte) { return []byte(request), nil }
	r.worker.Saves([]dispatch.Save{s})
}

// A worker saves a workflow's progress in messages that have sequence numbers. Here the worker's balancer forwards them
// to the owner, the balancer that stores the task. Even if a message is refused, the owner must store its sequence
// number. Otherwise the owner would see a gap at the next message, conclude that progress was lost, and end the
// attempt.
func TestSaves_RefusedOnTheWay_OwnerStoresOnlyTheNumberFirst(t *testing.T) {
	for name, save := range map[string]func(*testing.T, *refusalRig){
		"no memory":  func(_ *testing.T, r *refusalRig) { r.saveWithoutMemory() },
		"unreadable": func(_ *testing.T, r *refusalRig) { r.send(dispatch.Save{}, "unreadable") },
		"repeated when there is memory": func(t *testing.T, r *refusalRig) {
			r.network.disturb(func(_, _ string, m *linkpb.Message) fate {
				return fate{lose: len(m.GetAssign().GetSaved()) > 0}
			})
			r.saveWithoutMemory()
			synctest.Wait()
			r.worker.Detach(dispatch.ErrBroken)
			r.worker = r.peer.stepWorker(t, dispatch.Claim{TaskID: "t", Attempt: 1, Token: r.assigned.Token})
			r.worker.save(r.assigned)
			r.network.disturb(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &refusalRig{network: newNetwork(), store: memory.New()}
				var small dispatch.Options
				small.Balance.MaxMemory = 1 << 20
				r.owner = start(t, r.network, "a", dispatch.Options{Store: r.store}, Options{Saves: stepCodec{}})
				r.peer = start(t, r.network, "b", small, Options{Saves: stepCodec{}})
				r.owner.enqueue(t, "t")
				r.worker = r.peer.stepWorker(t)
				r.assigned = r.worker.next().Assign[0]

				save(t, r)

				answer := r.worker.next().Saved[0]
				if answer.Err == nil && string(answer.Encoded) != "refused" {
					t.Errorf("the answer is %+v, want a refusal", answer)
				}
				stored, err := r.store.Get(t.Context(), "t")
				if err != nil {
					t.Fatal(err)
				}
				if run := stored.Run(); run.LastSave.Number != 1 || run.Names != 0 {
					t.Errorf("the store has save %d and %d names, want save 1 and none", run.LastSave.Number, run.Names)
				}
				r.peer.wantNoOpenSaves(t)
			})
		})
	}
}
