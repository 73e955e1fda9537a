package sim

import (
	"testing"
	"time"
)

func TestWorker_SessionOutlastsAPause_StartsTasksAtOnce(t *testing.T) {
	play(t, func(s *scene) {
		b := s.balancer(0)
		resume := s.worker(b, "w", "f").host.Shut()
		time.Sleep(25 * time.Second)
		resume()
		id := s.enqueue(b, 1, "f", time.Second)[0]
		time.Sleep(time.Second)
		if s.runsOf(id) != 1 {
			s.Error("the task has not begun a second after the pause")
		}
	})
}
