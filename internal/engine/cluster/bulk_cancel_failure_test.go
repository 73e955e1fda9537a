package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

const tasksPerPeer = 3

// withEachPeerFailing runs a test once for each of a balancer's three peers. listed has the tasks of all peers.
func withEachPeerFailing(t *testing.T, test func(t *testing.T, caller, failing *balancer, listed []task.Record)) {
	const peers = 3
	for failing := range peers {
		t.Run(fmt.Sprint("peer ", failing), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory.New()
				caller := startBalancer(t, s, Options{})
				var holders []*balancer
				var listed []task.Record
				for i := range peers {
					holders = append(holders, startBalancer(t, s.Share(), Options{}))
					listed = append(listed, holders[i].enqueueListed(t, fmt.Sprint(i, "-"), tasksPerPeer)...)
				}
				time.Sleep(3 * time.Second) // until each balancer has seen the others' heartbeats
				test(t, caller, holders[failing], listed)
			})
		})
	}
}

func TestCancelElsewhere_WritesOfOnePeerFail_LeavesAllItsTasks(t *testing.T) {
	withEachPeerFailing(t, func(t *testing.T, caller, failing *balancer, listed []task.Record) {
		want := slices.DeleteFunc(slices.Clone(listed), func(r task.Record) bool { return !failing.Holds(r.ID) })
		failing.store.unsure.Store(true)
		defer failing.store.unsure.Store(false)

		cancelled, left, err := caller.c.CancelElsewhere(t.Context(), listed)

		if err != nil || cancelled != int64(len(listed)-tasksPerPeer) {
			t.Errorf("%d of %d tasks are cancelled: %v", cancelled, len(listed), err)
		}
		if !slices.EqualFunc(left, want, func(a, b task.Record) bool { return a.ID == b.ID }) {
			t.Errorf("%d tasks are left, want the %d of the failing peer", len(left), len(want))
		}
	})
}

func TestCancelElsewhere_OnePeerHangs_Fails(t *testing.T) {
	withEachPeerFailing(t, func(t *testing.T, caller, failing *balancer, listed []task.Record) {
		failing.hang()
		_, _, err := caller.c.CancelElsewhere(t.Context(), listed)
		if _, is := errors.AsType[*dispatch.HolderError](err); !is {
			t.Errorf("got %v, want the error of a holder", err)
		}
	})
}

func TestFreezeTasks_OnePeerHangs_Fails(t *testing.T) {
	withEachPeerFailing(t, func(t *testing.T, caller, failing *balancer, listed []task.Record) {
		failing.hang()
		err := caller.FreezeTasks(t.Context(), listed)
		if _, is := errors.AsType[*dispatch.HolderError](err); !is {
			t.Errorf("got %v, want the error of a holder", err)
		}
	})
}
