package dispatch

import "time"

func (s *session) Probe(number uint64) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	s.openProbe = number
	s.answerProbe(s.d.now())
}

// answerProbe answers the worker's pending probe, if there is one. A worker sends a probe to ask whether the tasks that
// it has received are still assigned to it. Any answer means yes, and makes the worker start them. So answerProbe
// delays the answer for as long as this balancer is unsure. For example, if this balancer's process was paused, another
// balancer may have given the tasks to a different worker. The caller holds d.mu.
func (s *session) answerProbe(now time.Time) {
	d := s.d
	if s.openProbe == 0 || d.shared() && d.opt.Peers.OutOfContact() {
		return
	}
	// If the dispatcher's timer is late, as after a pause of the process, some assignments may have timed out without
	// being cancelled yet. Don't tell the worker that they are valid.
	missedTicks := now.Sub(d.clock.awake) > d.opt.Heartbeat/2
	justResumed := now.Sub(d.clock.resumed) < d.opt.Heartbeat
	if missedTicks || justResumed && s.core.HoldsForeign() {
		return
	}
	s.putProbe(s.openProbe)
	s.openProbe = 0
}

func (o *sendQueue) putProbe(number uint64) {
	o.mu.Lock()
	o.probe, o.heartbeat = number, true
	o.mu.Unlock()
	o.signal()
}
