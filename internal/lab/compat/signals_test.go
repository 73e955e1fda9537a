//go:build unix

package compat

import (
	"bytes"
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func (b *balancer) sendSignal(id, value string) error {
	_, err := b.tasks().SendSignal(b.as(operator), &pb.SendSignalRequest{TaskId: id, Name: "message", Value: []byte(value)})
	return err
}

// addSignals adds a run with a clean-up, which has taken one signal, has not read another, and waits
// for a third.
func (f *filler) addSignals() {
	run := f.add(shop, f.detailed("chat"))
	w := f.register(run.GetFunction())
	defer w.leave()
	a := w.next()
	check(f.t, f.sendSignal(run.GetTaskId(), "one"))
	check(f.t, f.sendSignal(run.GetTaskId(), "two"))
	cleanUp := &pb.Child{Name: "undo", OnAbort: true, Task: &pb.EnqueueTask{Function: f.round + ".undo"}}
	w.save(a, 1, &pb.Save{Children: []*pb.Child{cleanUp}})
	w.save(a, 2, &pb.Save{Receive: &pb.Receive{Name: "first", Signal: "message"}})
	w.suspend(a, 3, &pb.Suspend{Signal: "other"})
	f.await(run.GetTaskId(), scheduled)
}

// wantSignalsToWake wakes each run of addSignals, and fails it, which starts its clean-up.
func (b *balancer) wantSignalsToWake(tasks []*pb.Task) {
	b.t.Helper()
	for _, run := range tasks {
		if len(run.GetAwaitedSignals()) == 0 || run.GetBegunAgain() > 0 {
			continue
		}
		must(b.tasks().SendSignal(b.as(operator), &pb.SendSignalRequest{TaskId: run.GetTaskId(), Name: "other"}))(b.t)
		w := b.register(run.GetFunction())
		a := w.next()
		taken := slices.Concat(a.GetSignals(), w.save(a, 1, &pb.Save{Receive: &pb.Receive{Name: "second", Signal: "message"}}).GetSignals())
		if len(taken) != 2 || string(taken[0].GetValue()) != "one" || string(taken[1].GetValue()) != "two" {
			b.t.Errorf("%s has taken the signals %v", run.GetTaskId(), taken)
		}
		w.answer(a, failure("give up", false))
		b.await(a.GetInputs()[0].GetTaskId(), queued)
		w.leave()
	}
}

func TestArchive_RunWaitsForASignal_KeepsItsInbox(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir, restored := t.TempDir(), t.TempDir()
	f := &filler{balancer: today(t).open(t, fileIn(t, dir), dir), report: newReport(), round: "only"}
	run := f.add(shop, f.detailed("chat"))
	w := f.register(run.Function)
	a := w.next()
	check(t, f.sendSignal(run.TaskId, "one"))
	check(t, f.sendSignal(run.TaskId, "two"))
	w.save(a, 1, &pb.Save{Receive: &pb.Receive{Name: "first", Signal: "message"}})
	w.suspend(a, 2, &pb.Suspend{Signal: "other"})
	f.await(run.TaskId, scheduled)
	w.leave()
	stop(t, f.Process)

	restore := today(t).command("client", "store", "import", restored+"/store")
	restore.Stdin = bytes.NewReader(must(today(t).command("client", "store", "export", dir+"/store").Output())(t))
	must(restore.Output())(t)
	b := today(t).open(t, fileIn(t, restored), dir)
	must(b.tasks().SendSignal(b.as(operator), &pb.SendSignalRequest{TaskId: run.TaskId, Name: "other"}))(t)
	w = b.register(run.Function)
	a = w.next()
	second := w.save(a, 1, &pb.Save{Receive: &pb.Receive{Name: "second", Signal: "message"}}).Signals
	if len(a.Signals) != 1 || string(a.Signals[0].Value) != "one" || string(second[0].Value) != "two" {
		t.Errorf("the run has taken %v, and then takes %v", a.Signals, second)
	}
}
