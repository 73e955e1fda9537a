//go:build unix

package compat

import (
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// trySave sends the next save of an assignment, and waits for its answer.
func (s *session) trySave(a *pb.AssignTask, number uint32, save *pb.Save) *pb.Saved {
	s.t.Helper()
	save.Token, save.Number = a.Token, number
	check(s.t, s.stream.Send(&pb.WorkRequest{Saves: []*pb.Save{save}}))
	for {
		if frame := must(s.stream.Recv())(s.t); len(frame.Saved) > 0 {
			return frame.Saved[0]
		}
	}
}

// save is trySave for one that succeeds.
func (s *session) save(a *pb.AssignTask, number uint32, save *pb.Save) *pb.Saved {
	s.t.Helper()
	saved := s.trySave(a, number, save)
	if saved.Error != nil {
		s.t.Fatalf("save of %s: %v", a.TaskId, saved.Error)
	}
	return saved
}

func (s *session) suspend(a *pb.AssignTask, number uint32, wait *pb.Suspend) {
	s.t.Helper()
	s.save(a, number, &pb.Save{Wait: wait})
	s.answer(a, &pb.TaskResult{Failure: &pb.Failure{Reason: "CANCELLED", Retry: true}, Suspend: []*pb.Suspend{wait}})
}

// journalRecord is in the journal of a run, if its balancer knows journals.
const journalRecord = "a decision"

func savedSteps() []*pb.Step {
	return []*pb.Step{{Name: "größe", Value: content("step", 2000), DurationMs: 7}, {Name: "cursor", Value: []byte("41"), Replace: true}}
}

func (b *balancer) answer(id, result string) {
	b.t.Helper()
	must(b.tasks().AnswerTask(b.as(operator), &pb.AnswerTaskRequest{TaskId: id, Result: []byte(result)}))(b.t)
}

// addRuns adds a manual task, a sleeper, and a run that waits for one of its children, if the balancer
// knows such tasks.
func (f *filler) addRuns() {
	if info := must(f.admin().GetServerInfo(f.as(operator), &pb.GetServerInfoRequest{}))(f.t); !slices.Contains(info.Features, "steps") {
		return
	}
	question := f.detailed("manual")
	question.Manual = true
	f.add(shop, question)

	w := f.register(f.add(shop, f.detailed("sleeper")).Function)
	a := w.next()
	w.suspend(a, 1, &pb.Suspend{SleepName: "rest~retry/1", SleepMs: (60 * year).Milliseconds(), ErrorMessage: "busy"})
	f.await(a.TaskId, scheduled)
	w.leave()

	w = f.register(f.add(shop, f.detailed("run")).Function)
	defer w.leave()
	a = w.next()
	ask := &pb.EnqueueTask{Function: "approve", Manual: true}
	children := w.save(a, 1, &pb.Save{Steps: savedSteps(), Journal: []byte(journalRecord), Children: []*pb.Child{
		{Name: "answered", Task: ask}, {Name: "awaited", Task: ask}, {Name: "left", Task: ask},
		{Name: "detached", Task: &pb.EnqueueTask{Function: "audit"}, Detach: true},
	}}).Children
	w.suspend(a, 2, &pb.Suspend{Children: []string{"answered", "awaited"}})
	f.await(a.TaskId, scheduled)
	f.answer(children[0].TaskId, "first")
	testkit.Eventually(f.t, "one outcome is copied", func() bool { return len(f.get(a.TaskId).Waiting.GetTaskIds()) == 1 })
}

// wantRunsToContinue ends the wait of each run that is suspended for its children.
func (b *balancer) wantRunsToContinue(tasks []*pb.Task) {
	b.t.Helper()
	for _, run := range tasks {
		if len(run.Children) == 0 || len(run.AwaitedSignals) > 0 {
			continue
		}
		child := map[string]string{}
		for _, c := range must(b.tasks().ListTasks(b.as(operator), &pb.ListTasksRequest{Filter: &pb.TaskFilter{Manual: true}}))(b.t).Tasks {
			if c.ParentId == run.TaskId {
				child[c.ChildName] = c.TaskId
			}
		}
		b.answer(child["awaited"], "second")
		w := b.register(run.Function)
		a, results := w.next(), ""
		for _, in := range a.Inputs {
			results += in.Name + "=" + string(in.Result) + " "
		}
		sameSteps := slices.EqualFunc(a.Steps, savedSteps(), func(a, b *pb.Step) bool { return a.Name == b.Name && slices.Equal(a.Value, b.Value) })
		if !sameSteps || results != "answered=first awaited=second left= detached= " {
			b.t.Errorf("%s continues with the children %s and the steps %.600v", a.TaskId, results, a.Steps)
		}
		w.answer(a, &pb.TaskResult{})
		b.await(child["left"], pb.TaskState_TASK_STATE_CANCELLED)
		w.leave()
	}
}

func (b *balancer) wantManualTasksToTakeAnswers(tasks []*pb.EnqueueTask) {
	b.t.Helper()
	for _, task := range tasks {
		if !task.GetManual() {
			continue
		}
		b.answer(task.GetTaskId(), "yes")
		if result := b.await(task.GetTaskId(), succeeded).GetResult(); string(result) != "yes" {
			b.t.Errorf("%s has the result %q", task.GetTaskId(), result)
		}
	}
}

func TestRollback_DatabaseWithRuns_IsContinuedByTheFirstReleaseWithThem(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	old, url, dir := released(t, "57b4b32f"), servers.SharedPostgres(t).Database(t), t.TempDir()
	f := &filler{balancer: today(t).open(t, url, dir), report: newReport(), round: "only"}
	f.addRuns()
	stored := f.contents()
	stop(t, f.Process)
	old.open(t, url, dir).wantRunsToContinue(stored.tasks.GetTasks())
}

func TestRollback_ReleaseWithoutJournalsChangesARun_JournalAndDigestsStay(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	url, dir := servers.SharedPostgres(t).Database(t), t.TempDir()
	f := &filler{balancer: today(t).open(t, url, dir), report: newReport(), round: "only"}
	f.addRuns()
	tasks := f.contents().tasks.GetTasks()
	run := tasks[slices.IndexFunc(tasks, func(t *pb.Task) bool { return len(t.GetChildren()) > 0 })]
	awaited := f.get(run.GetTaskId()).GetWaiting().GetTaskIds()[0]
	stop(t, f.Process)

	old := released(t, "57b4b32f").open(t, url, dir)
	old.answer(awaited, "second")
	old.await(run.GetTaskId(), pb.TaskState_TASK_STATE_QUEUED)
	stop(t, old.Process)

	a := today(t).open(t, url, dir).register(run.GetFunction()).next()
	if len(a.GetJournal()) != 1 || string(a.GetJournal()[0]) != journalRecord || a.GetInputs()[1].GetDigest() != task.ChildDigest("approve", nil) {
		t.Errorf("the run continues with the journal %q and the children %v", a.GetJournal(), a.GetInputs())
	}
}

func TestRollback_StoreWithRuns_IsRefusedByTheLastReleaseWithout(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	old, dir := released(t, "598de77a"), t.TempDir()
	for _, location := range []string{fileIn(t, dir), servers.SharedPostgres(t).Database(t)} {
		f := &filler{balancer: today(t).open(t, location, dir), report: newReport(), round: "only"}
		f.addRuns()
		stop(t, f.Process)
		p := old.start(t, "balancer", "--store", location, "--http", "", "--grpc", anyPort, "--legacy-clients", "", "--legacy-workers", "")
		if code := p.Exit(); code != 1 || !strings.Contains(p.Output(), "use a newer balancer") {
			t.Errorf("exit code %d: %s", code, p.Output())
		}
	}
	restore := old.command("client", "store", "import", t.TempDir()+"/store")
	restore.Stdin = strings.NewReader(string(must(today(t).command("client", "store", "export", dir+"/store").Output())(t)))
	if out, err := restore.CombinedOutput(); err == nil || !strings.Contains(string(out), "use a newer") {
		t.Errorf("the import ends with %v: %s", err, out)
	}
}
