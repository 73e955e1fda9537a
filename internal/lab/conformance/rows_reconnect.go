package conformance

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var reconnectRows = []Row{
	{"reconnect/backoff-has-jitter-and-cap", "Waits between attempts grow to half of `claim_window_ms`, and vary at random there too.", must | timed, backoff},
	{"reconnect/claims", "After a cut, handlers continue, and `register` lists running and finished tasks. Prefetched ones are given back, and never begin.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1, Prefetch: 2})
		finished, running, waiting, marker := s.probe(), s.running(hang), s.do(quick), s.do(quick)
		s.cancel(marker)
		s.result(marker)
		x.cut()
		s = x.registration()
		s.wantClaim(finished, claimedFinished)
		s.wantClaim(running, claimedRunning)
		s.wantClaim(waiting, claimedFinished)
		s.accept()
		x.release(running)
		s.succeeded(finished, running)
		s.neverBegan(waiting)
	}},
	{"reconnect/claims-bounded", "A registration with very many claims stays within the last `max_message_bytes`.", must, func(x *scene) {
		const limit = 128 << 10
		x.start(script.Worker{Prefetch: 1000})
		s, tasks := x.registration(), x.tasks(1000, quick)
		s.ack.Limits.MaxPayloadBytes, s.ack.Limits.MaxMessageBytes = 1000, limit
		for i, t := range tasks {
			t.TaskId = fmt.Sprintf("%0128d", i)
		}
		s.accept().assign(tasks...)
		s.succeeded(tasks...)
		x.cut()
		s = x.registration()
		size := proto.Size(&pb.WorkRequest{Register: s.register})
		x.check(size <= limit && len(s.register.Running) > 0, "got %d claims in %d bytes, want some in at most %d", len(s.register.Running), size, limit)
		s.accept().succeeded(slices.DeleteFunc(slices.Clone(tasks), func(t *pb.AssignTask) bool { return s.claim(t) == unclaimed })...)
	}},
	{"reconnect/cut-at-each-frame", "Wherever a proxy cuts the conversation, the task runs once and its result arrives.", must, cutAtEachFrame},
	{"reconnect/new-server-id-cancels-unknown", "After the balancer was killed in mid-task, the worker stops the tasks that the new one cancels, and finishes the others.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		known, unknown := s.running(hang), s.running(hang)
		x.crash()
		s = x.registration()
		s.wantClaim(known, claimedRunning)
		s.wantClaim(unknown, claimedRunning)
		s.ack.ServerId = "second"
		s.acceptWith(cancellation(unknown, reason.Superseded)).failed(unknown, reason.Cancelled)
		x.release(known)
		s.succeeded(known)
	}},
}

func cutAtEachFrame(x *scene) {
	x.start(script.Worker{})
	s := x.registration()
	var t *pb.AssignTask
	steps := []func(){
		func() { s.accept() },
		func() { s.assign(t) },
		func() { x.begun(t) },
		func() { x.release(t) },
		func() { s.succeeded(t) },
	}
	for n := range len(steps) + 1 {
		t = x.task(hang)
		for _, step := range steps[:n] {
			step()
		}
		x.cut()
		s = x.registration().accept()
		if n == 2 && s.claim(t) == claimedFinished { // the cut came before its handler began
			s.neverBegan(t)
			s.acknowledge(t)
			t = x.task(hang)
		}
		if s.claim(t) == unclaimed { // the assignment was lost; if it was not, the task begins twice
			s.assign(t)
		}
		x.release(t)
		s.succeeded(t)
		s.acknowledge(t)
		x.cut()
		s = x.registration()
	}
}

// backoff refuses a worker that waits at most 400 ms between tries. A busy machine only
// lengthens the waits, so only the shortest of them has a tight bound.
func backoff(x *scene) {
	const growing, capped = 4, 7 // numbers of waits
	x.start(script.Worker{})
	s := x.registration()
	s.ack.ReconnectWindowMs, s.ack.ClaimWindowMs = 0, 800
	s.accept().probe()
	var waits []time.Duration
	for i := range growing + capped {
		ended := time.Now()
		s.end(x.refusal(codes.Unavailable, reason.Draining))
		s = x.registration()
		waits = append(waits, time.Since(ended).Round(time.Millisecond))
		x.check(i < growing || min(waits[i-1], waits[i]) < 3*time.Second, "the waits exceed the cap of 400 ms: %v", waits)
	}
	least, most := slices.Min(waits[growing:]), slices.Max(waits[growing:])
	x.check(least >= 100*time.Millisecond && most >= 180*time.Millisecond, "the waits do not grow: %v", waits)
	x.check(least < 500*time.Millisecond, "even the shortest wait exceeds the cap of 400 ms: %v", waits)
	x.check(most-least >= 40*time.Millisecond, "the waits do not vary: %v", waits)
}
