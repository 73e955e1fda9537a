package sim

import (
	"fmt"
	"testing"
	"time"

	"reparto/client"
)

// outage disconnects the balancers from the store for the given time. It also breaks the link, the channel through
// which balancers use each other's workers, because a real link may send its messages through the store. The link
// recovers 8 s after the store does.
func (s *scene) outage(lasts time.Duration, all ...*member) {
	mendLink := s.broker.Fail()
	for _, m := range all {
		m.store.cut.Add(1)
	}
	time.Sleep(lasts)
	for _, m := range all {
		m.store.cut.Add(-1)
	}
	time.Sleep(8 * time.Second)
	mendLink()
}

func TestOutage_TaskRunsAtAPeer_RunsOnce(t *testing.T) {
	for name, c := range map[string]struct{ outage, takes, timeout time.Duration }{
		"beyond the grace of the link":    {outage: time.Minute, takes: 2 * time.Minute},
		"beyond the memory of the peer":   {outage: 11 * time.Minute, takes: time.Minute},
		"beyond the limit of the attempt": {outage: 20 * time.Second, takes: 5 * time.Second, timeout: 10 * time.Second},
	} {
		for _, embedded := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/embedded=", embedded), func(t *testing.T) {
				play(t, func(s *scene) {
					s.linked, s.options.Dispatch.Balance.SharedFate = true, embedded
					owner, peer := s.balancer(0), s.balancer(1)
					s.worker(peer, "busy", "f")
					task := client.DurableTask{Function: "f", Payload: []byte(c.takes.String())}
					task.AttemptTimeout = c.timeout
					id, err := owner.Enqueue(s.Context(), task)
					s.check(err)
					s.awaitRuns(1, id)
					s.worker(owner, "idle", "f")
					s.outage(c.outage, owner, peer)
					s.wantOnce(owner, id)
				})
			})
		}
	}
}

func TestOutage_DuringAClaimWindow_TaskRunsOnce(t *testing.T) {
	play(t, func(s *scene) {
		first, adopter := s.balancer(0), s.balancer(1)
		s.worker(first, "busy", "f")
		s.worker(adopter, "idle", "f")
		time.Sleep(20 * time.Second)
		ids := s.enqueue(first, 1, "f", 30*time.Second)
		s.awaitRuns(1, ids...)
		first.kill()
		time.Sleep(10 * time.Second) // until the surviving balancer has taken over the killed balancer's tasks
		s.outage(time.Minute, adopter)
		// The outage is over. Restart the killed balancer: its worker reconnects with a result, which that balancer
		// must forward to the adopter.
		s.balancer(0)
		s.wantOnce(adopter, ids...)
	})
}
