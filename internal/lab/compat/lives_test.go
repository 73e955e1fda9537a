//go:build unix

package compat

import (
	pb "reparto/gen/reparto/v1"
)

func beginAgain() *pb.Save {
	return &pb.Save{BeginAgain: &pb.BeginAgain{Payload: []byte("later"), PayloadMark: "7"}}
}

func (b *balancer) sendOnce(id, name string) (existed bool) {
	req := &pb.SendSignalRequest{TaskId: id, Name: name, SignalId: name}
	return must(b.tasks().SendSignal(b.as(operator), req))(b.t).GetExisted()
}

// addLaterLife adds a run that has begun again with a read and an unread signal.
func (f *filler) addLaterLife() {
	run := f.add(shop, f.detailed("cart"))
	w := f.register(run.GetFunction())
	defer w.leave()
	a := w.next()
	f.sendOnce(run.GetTaskId(), "read")
	f.sendOnce(run.GetTaskId(), "unread")
	w.save(a, 1, &pb.Save{Receive: &pb.Receive{Name: "next", Signal: "read"}})
	w.save(a, 2, beginAgain())
	w.answer(a, failure("given back", true))
	w.suspend(w.next(), 1, &pb.Suspend{Signal: "wake"})
	f.await(run.GetTaskId(), scheduled)
}

// wantLaterLives wakes each run of addLaterLife, and ends it.
func (b *balancer) wantLaterLives(tasks []*pb.Task) {
	b.t.Helper()
	for _, run := range tasks {
		if run.GetBegunAgain() == 0 {
			continue
		}
		remembered := b.sendOnce(run.GetTaskId(), "read")
		b.sendOnce(run.GetTaskId(), "wake")
		w := b.register(run.GetFunction())
		a := w.next()
		next := &pb.Receive{Name: "next", Signals: []string{"wake", "read", "unread"}}
		taken := w.save(a, 1, &pb.Save{Receive: next}).GetSignals()
		if !remembered || string(a.GetPayload()) != "later" || taken[0].GetName() != "unread" {
			b.t.Errorf("%s has the payload %q, and takes %v", run.GetTaskId(), a.GetPayload(), taken)
		}
		w.answer(a, failure("give up", false))
		w.leave()
	}
}
