package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// The store needs 15 s for the outcomes, which is three times the limit of a write.
func TestSlowStore_ManyTasksExpireAtOnce_AllEndAndWorkGoesOn(t *testing.T) {
	for name, c := range map[string]struct {
		key               string // with a key, the changes are related
		storesLate, crash bool
	}{
		"unrelated tasks":                {},
		"late writes are stored":         {storesLate: true},
		"tasks of one key":               {key: "k"},
		"a crash between parts of a key": {key: "k", crash: true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				b := s.balancer(0)
				tasks := make([]client.DurableTask, 300)
				for i := range tasks {
					tasks[i] = client.DurableTask{ID: fmt.Sprint("t", i), Function: "offer"}
					tasks[i].Key, tasks[i].ExpireAt = c.key, time.Now().Add(time.Second)
				}
				for _, e := range b.EnqueueAll(s.Context(), tasks) {
					s.check(e.Err)
				}
				b.store.perChange.Store(int64(50 * time.Millisecond))
				b.store.storesLate.Store(c.storesLate)
				time.Sleep(7 * time.Second)
				if log := b.log.String(); !strings.Contains(log, "--store-limit") {
					s.Errorf("the log does not name the limit:\n%s", log)
				}
				if c.crash {
					testkit.Eventually(s, "a part is stored", func() bool {
						r, err := s.store.Get(s.Context(), "t0")
						return err == nil && r.State.Terminal()
					})
					b.kill()
					b = s.balancer(1)
				}
				time.Sleep(2 * time.Minute)
				for i := range tasks {
					info, err := b.Get(s.Context(), tasks[i].ID)
					if err != nil || info.State != client.Expired {
						s.Fatalf("task %d is %v, %v; want it expired", i, info.State, err)
					}
				}
				s.worker(b, "w", "f")
				s.wantOnce(b, s.enqueue(b, 3, "f", 0)...)
			})
		})
	}
}
