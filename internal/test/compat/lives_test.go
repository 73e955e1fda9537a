//go:build unix

package compat

import (
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func beginAgain() *pb.Save { return &pb.Save{BeginAgain: &pb.BeginAgain{Payload: []byte("later")}} }

func (b *balancer) sendOnce(id, name string) (existed bool) {
	req := &pb.SendSignalRequest{TaskId: id, Name: name, SignalId: name}
	return must(b.tasks().SendSignal(b.as(operator), req))(b.t).GetExisted()
}

// addLaterLife adds a run that has begun again with a read and an unread signal, if the balancer knows that.
func (f *filler) addLaterLife() {
	info := must(f.admin().GetServerInfo(f.as(operator), &pb.GetServerInfoRequest{}))(f.t)
	if !slices.Contains(info.GetFeatures(), "begin-again") {
		return
	}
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

func TestLives_BesideTheLastReleaseWithout_AreRefusedByName(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	url, dir := servers.SharedPostgres(t).Database(t), t.TempDir()
	released(t, "c1290973").open(t, url, dir, "--node", "old")
	f := &filler{balancer: today(t).open(t, url, dir), report: newReport(), round: "only"}
	w := f.register(f.add(shop, f.detailed("cart")).GetFunction())
	a := w.next()
	for feature, save := range map[string]*pb.Save{
		"receive-any": {Receive: &pb.Receive{Name: "m", Signals: []string{"a", "b"}}},
		"begin-again": beginAgain(),
	} {
		if refusal := w.trySave(a, 1, save).GetError(); !strings.Contains(refusal.GetMessage(), "feature "+feature) {
			t.Errorf("%s: %v", feature, refusal)
		}
	}
	_, err := f.tasks().RetryTask(f.as(operator), &pb.RetryTaskRequest{TaskId: "t", FromName: "m", DropSignal: true})
	if err == nil || !strings.Contains(err.Error(), "too old for a retry that drops a signal") {
		t.Errorf("a retry: %v", err)
	}
}
