//go:build unix

package outbox

import (
	"testing"

	"reparto/internal/test/testkit/oldbalancer"
	"reparto/internal/wire/feature"
)

func TestRelay_OldBalancer_KeepsRowsUntilTheUpgrade(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	old := oldbalancer.Start(t, s.address)
	s.enqueue("f", `{"task_id":"a"}`)
	s.enqueue("g", `{"task_id":"b"}`)
	s.send("a", "first")
	log, _ := s.relay("--balancer", old.Address)
	log.WaitFor(t, feature.TooOld)
	s.leaves("a b")
	if got := s.tasks(); len(got) > 0 {
		t.Errorf("the balancer has got %v", got)
	}
	old.Upgrade()
	s.leaves("")
	s.leavesSignals("")
	s.wantInbox("a", "first")
}

func TestSignals_OldBalancer_AreKeptUntilTheUpgrade(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	_, stop := s.relay()
	s.enqueue("f", `{"task_id":"a"}`)
	s.leaves("")
	stop()
	old := oldbalancer.Start(t, s.address)
	s.send("a", "first")
	log, _ := s.relay("--balancer", old.Address)
	log.WaitFor(t, feature.TooOld)
	s.leavesSignals("first")
	old.Upgrade()
	s.leavesSignals("")
	s.wantInbox("a", "first")
}
