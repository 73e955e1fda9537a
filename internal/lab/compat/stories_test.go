//go:build unix

package compat

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// A story is a run that depends on its journal, its inbox or its clean-ups. The programs "stories", "decisions" and
// "agent" in testdata/halfdone have its handler on each SDK. A step that fails in their phase "begin" would succeed in
// the phase "finish", so a run that forgets a decision has other effects and another result.
type story struct {
	handler string
	// halt is the payload. It says how the run is left, and what lets it end:
	//
	//	signal    it waits for the signal "continue"
	//	refusal   likewise, and then fails
	//	cancel    likewise, but is cancelled
	//	crash     its worker is killed
	//	bug       it has failed outside its steps, and is retried
	//	approval  it waits for a manual task
	halt string
	// before and after are its effects in the two phases, in any order.
	before, after string
	// outcome is its result, or the reason of its failure.
	outcome string
}

// storiesOf returns the stories of one program.
func (s sdk) storiesOf(program string) []story {
	if program == "decisions" {
		all := []story{
			{"fallback", "bug", "card bank", "last", "by bank"},
			{"rounds", "signal", "reply reply", "reply", "signal one two three"},
		}
		if s.language == "go" {
			all = append(all, story{"unique", "signal", "", "", "joined: true false"})
		}
		return all
	}
	if program == "agent" {
		return []story{{"support", "approval", "model/0 find track model/1", "refund model/2", "heard find offline refund"}}
	}
	all := []story{
		{"booking", "signal", "flight hotel", "last", "booked"},
		{"booking", "crash", "flight hotel", "last", "booked"},
		{"booking", "refusal", "flight hotel", "last undo/flight undo/hotel", "NO_VISA"},
		{"booking", "cancel", "flight hotel", "undo/flight undo/hotel", "TASK_CANCELLED"},
	}
	for _, halt := range []string{"signal", "crash", "bug"} {
		all = append(all,
			story{"saga", halt, "reserve charge charge release", "last", "402 the card is declined"},
			story{"payouts", halt, "card/ann bank/ann card/bob bank/bob", "last", "by bank/ann bank/bob"},
			story{"race", halt, "fast accept/fast slow", "last", "fast before slow"},
		)
	}
	return append(all,
		story{"chat", "signal", "remind", "last", "one two three late"},
		story{"chat", "crash", "remind", "last", "one two three late"},
	)
}

// storyPrograms returns the programs with stories that the SDK could run at a commit.
func (s sdk) storyPrograms(commit string) []string {
	if commit == firstWithSteps {
		return nil
	}
	all := []string{"stories"}
	if s.language != "go" {
		all = append(all, "agent")
	}
	if commit != lastWithoutDecisions {
		all = append(all, "decisions")
	}
	return all
}

// lastWithoutDecisions is the release 0.5.0.
const lastWithoutDecisions = "c1290973"

func (s sdk) storyID(r story) string { return s.runID(r.handler + "." + r.halt) }

// beginStories leaves each story of a program at its halt.
func (s sdk) beginStories(t *testing.T, b *balancer, program string) {
	t.Helper()
	stories := s.storiesOf(program)
	for _, r := range stories {
		run := &pb.EnqueueTask{TaskId: s.storyID(r), Function: s.runID(r.handler), Payload: []byte(r.halt)}
		if r.halt == "bug" {
			run.MaxAttempts = 1
		}
		if refusal := b.enqueue(shop, run).GetError(); refusal != nil {
			t.Fatal(refusal)
		}
		if r.handler == "chat" || r.handler == "rounds" {
			b.send(s.storyID(r), "message", "one", "two", "three")
		}
	}
	w := s.start(t, b, program, "begin")
	for _, r := range stories {
		b.awaitHalt(w, s.storyID(r), r.halt)
		if r.handler == "chat" {
			b.send(s.storyID(r), "rating", "late") // the wait for it has timed out
		}
	}
	w.Kill()
	for _, r := range stories {
		wantEffects(t, w, s.storyID(r), r.before)
		if r.halt == "crash" {
			b.await(s.storyID(r), queued)
		}
	}
}

func (b *balancer) awaitHalt(w *testkit.Process, id, halt string) {
	b.t.Helper()
	switch halt {
	case "crash":
		w.WaitLine("^halts " + id)
	case "bug":
		w.WaitLine("^halts " + id)
		b.await(id, pb.TaskState_TASK_STATE_FAILED)
	case "approval":
		testkit.Eventually(b.t, id+" asks", func() bool { return len(b.children(id)) == 1 })
		b.await(id, scheduled)
	default:
		testkit.Eventually(b.t, id+" waits", func() bool {
			return slices.Contains(b.get(id).GetAwaitedSignals(), "continue")
		})
	}
}

// finishStories checks that each story of a program keeps its decisions, and repeats no effect.
func (s sdk) finishStories(t *testing.T, shared *balancer, program string) {
	t.Helper()
	b := &balancer{t: t, address: shared.address, conn: shared.conn}
	stories := s.storiesOf(program)
	for _, r := range stories {
		b.endHalt(s.storyID(r), r.halt)
	}
	w := s.start(t, b, program, "finish")
	// On a busy machine, importing the libraries of an agent would use up most of the wait for the first run.
	testkit.Eventually(t, "the worker has connected", func() bool {
		offering := &pb.ListWorkersRequest{Function: s.runID(stories[0].handler)}
		return len(must(b.admin().ListWorkers(b.as(operator), offering))(t).GetWorkers()) > 0
	})
	for _, r := range stories {
		run := b.awaitEnd(s.storyID(r))
		if got := cmp.Or(run.GetFailure().GetReason(), string(run.GetResult())); got != r.outcome {
			t.Errorf("%s ends with %q, want %q: %v", run.GetTaskId(), got, r.outcome, run.GetFailure())
		}
		for _, child := range b.children(run.GetTaskId()) {
			b.awaitEnd(child.GetTaskId())
		}
	}
	w.Kill()
	for _, r := range stories {
		wantEffects(t, w, s.storyID(r), r.after)
	}
}

func (b *balancer) endHalt(id, halt string) {
	b.t.Helper()
	switch halt {
	case "signal", "refusal":
		b.send(id, "continue", "now")
	case "cancel":
		must(b.tasks().CancelTask(b.as(operator), &pb.CancelTaskRequest{TaskId: id}))(b.t)
	case "bug":
		must(b.tasks().RetryTask(b.as(operator), &pb.RetryTaskRequest{TaskId: id}))(b.t)
	case "approval":
		for _, question := range b.children(id) {
			b.answer(question.GetTaskId(), "yes")
		}
	}
}

// wantEffects compares the effects that an ended worker has printed for a run with a list of words.
func wantEffects(t *testing.T, w *testkit.Process, id, words string) {
	t.Helper()
	var got []string
	for line := range strings.SplitSeq(w.Stdout(), "\n") {
		if effect, ok := strings.CutPrefix(line, "effect "+id+" "); ok {
			got = append(got, effect)
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(strings.FieldsSeq(words))) {
		t.Errorf("%s has the effects %v, want [%s]", id, got, words)
	}
}

func (b *balancer) send(id, name string, values ...string) {
	b.t.Helper()
	for _, value := range values {
		signal := &pb.SendSignalRequest{TaskId: id, Name: name, Value: []byte(value)}
		must(b.tasks().SendSignal(b.as(operator), signal))(b.t)
	}
}

func (b *balancer) children(id string) []*pb.Task {
	b.t.Helper()
	list := &pb.ListTasksRequest{Filter: &pb.TaskFilter{ParentId: id}}
	return must(b.tasks().ListTasks(b.as(operator), list))(b.t).GetTasks()
}

func (b *balancer) awaitEnd(id string) (task *pb.Task) {
	b.t.Helper()
	testkit.Eventually(b.t, id+" has ended", func() bool {
		task = b.get(id)
		return task.GetFinishTime() != nil
	})
	return task
}
