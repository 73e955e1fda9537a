//go:build unix

package compat

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func (b *balancer) sendSignal(id, value string) error {
	_, err := b.tasks().SendSignal(b.as(operator), &pb.SendSignalRequest{TaskId: id, Name: "message", Value: []byte(value)})
	return err
}

// addSignals adds a run with a clean-up, which has taken one signal, has not read another, and waits
// for a third, if the balancer knows signals.
func (f *filler) addSignals() {
	info := must(f.admin().GetServerInfo(f.as(operator), &pb.GetServerInfoRequest{}))(f.t)
	if !slices.Contains(info.GetFeatures(), "signals") {
		return
	}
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

func TestSignals_BesideTheLastReleaseWithout_AreRefusedByName(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	url, dir := servers.SharedPostgres(t).Database(t), t.TempDir()
	old := released(t, "57b4b32f").open(t, url, dir, "--node", "old")
	f := &filler{balancer: today(t).open(t, url, dir), report: newReport(), round: "only"}
	run := f.add(shop, f.detailed("chat"))
	if err := f.sendSignal(run.TaskId, "early"); err == nil || !strings.Contains(err.Error(), "too old for a signal") {
		t.Errorf("a signal: %v", err)
	}
	w := f.register(run.Function)
	a := w.next()
	cleanUp := &pb.Child{Name: "undo", OnAbort: true, Task: &pb.EnqueueTask{Function: "undo"}}
	for feature, save := range map[string]*pb.Save{
		"signals":  {Receive: &pb.Receive{Name: "m", Signal: "message", OrNone: true}},
		"clean-up": {Children: []*pb.Child{cleanUp}},
	} {
		if refusal := w.trySave(a, 1, save).Error; !strings.Contains(refusal.GetMessage(), "needs the feature "+feature) {
			t.Errorf("%s: %v", feature, refusal)
		}
	}
	stop(t, old.Process)
	testkit.Eventually(t, "a signal is accepted", func() bool { return f.sendSignal(run.TaskId, "late") == nil })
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
