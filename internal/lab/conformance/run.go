package conformance

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

// run keeps what one task saves over several passes, and answers its saves as a balancer does. SDKs differ in the
// order of their saves and in the number of their passes, so its rows judge only what is stored and what has run.
type run struct {
	s     *session
	calls []script.Action
	// action has the calls, and function is that of the task.
	action, function string
	// saved is the steps, inputs, signals and run journal of the next assignment.
	saved *pb.AssignTask
	// inbox has the unread signals, oldest first.
	inbox []*pb.Signal
	// sleeps has the length of each sleep that was asked for, in milliseconds.
	sleeps   map[string]int64
	children []*pb.Child
	receives []*pb.Receive // all tries
	// checkpoints has each write of one, as NAME=VALUE.
	checkpoints []string
	failedSteps []*pb.StepFailure
	// handledChildren says that a save had handles_children.
	handledChildren bool
	// clock counts the waits that have ended, and arrived has its value for each signal.
	clock   int64
	arrived map[*pb.Signal]int64
	// hidden has the failures of children that no wait has returned, by name.
	hidden map[string]*pb.Input
	// lives has each request to begin again, and refusal answers these.
	lives   []*pb.BeginAgain
	refusal *pb.Error
	// warning is in the answer to each wait.
	warning string
	// last is the assignment of the last pass, and ran has the steps whose functions have begun in any.
	last *pb.AssignTask
	ran  []string
}

func (s *session) newRun(calls ...script.Action) *run {
	return &run{
		s: s, calls: calls, action: "run", function: function, saved: &pb.AssignTask{}, sleeps: map[string]int64{},
		arrived: map[*pb.Signal]int64{}, hidden: map[string]*pb.Input{},
	}
}

// assign begins a pass.
func (r *run) assign() *pb.AssignTask {
	r.last = r.s.x.task(script.Action{Do: r.action, Calls: r.calls})
	r.last.Function = r.function
	r.last.TakesSaves, r.last.TakesOutput = true, true
	proto.Merge(r.last, r.saved)
	r.s.assign(r.last)
	return r.last
}

// finish answers the saves of the last pass, and returns its result.
func (r *run) finish() *pb.TaskResult {
	s, t := r.s, r.last
	for {
		s.until("a save or the result of "+t.GetTaskId(), func() bool {
			return len(s.saves) > 0 || s.results[t.GetToken()] != nil
		})
		if len(s.saves) == 0 {
			break
		}
		if save := next(s.x, "a save", &s.saves); save.GetToken() == t.GetToken() {
			s.answer(save, r.apply(save))
		}
	}
	result := s.result(t)
	if result.GetReplacesJournal() {
		r.saved.Journal, r.saved.RepeatFailed, r.saved.RepeatSteps = nil, false, nil
	}
	r.append(result.GetJournal())
	r.failedSteps = append(r.failedSteps, result.GetFailedSteps()...)
	if !t.GetJournalOutdated() && !t.GetRepeatFailed() && len(t.GetRepeatSteps()) == 0 {
		s.x.ended(t)
	}
	r.ran = append(r.ran, s.x.driver.steps[t.GetTaskId()]...)
	return result
}

// advance plays passes until the task has an outcome, asks for a retry, snoozes, or has a wait that is not over.
func (r *run) advance() *pb.TaskResult {
	const mostPasses = 8
	for range mostPasses {
		r.assign()
		result := r.finish()
		givenBack := result.GetFailure().GetReason() == string(reason.Cancelled) && result.GetFailure().GetRetry()
		snoozed := result.GetFailure().GetRetryAfterMs() >= 1000
		if !givenBack || snoozed || len(result.GetSuspend()) > 0 && !slices.ContainsFunc(result.GetSuspend(), r.over) {
			return result
		}
	}
	panic(failure("the task was given back in each pass, without a wait that is open"))
}

func (r *run) append(record []byte) {
	if len(record) > 0 {
		r.saved.Journal = append(r.saved.Journal, record)
	}
}

func (r *run) apply(save *pb.Save) *pb.Saved {
	answer := &pb.Saved{}
	r.append(save.GetJournal())
	r.handledChildren = r.handledChildren || save.GetHandlesChildren()
	r.failedSteps = append(r.failedSteps, save.GetFailedSteps()...)
	for _, s := range save.GetSteps() {
		if s.GetReplace() {
			r.checkpoints = append(r.checkpoints, s.GetName()+"="+strings.Trim(string(s.GetValue()), `"`))
			replaced := func(old *pb.Step) bool { return old.GetName() == s.GetName() }
			r.saved.Steps = slices.DeleteFunc(r.saved.GetSteps(), replaced)
		}
		r.saved.Steps = append(r.saved.Steps, s)
	}
	for _, c := range save.GetChildren() {
		r.children = append(r.children, c)
		r.saved.Inputs = append(r.saved.Inputs, &pb.Input{Name: c.GetName(), TaskId: "id-" + c.GetName()})
		answer.Children = append(answer.Children, &pb.Enqueued{TaskId: "id-" + c.GetName()})
	}
	if receive := save.GetReceive(); receive != nil {
		answer.Steps, answer.Signals = r.receive(receive)
	}
	if next := save.GetBeginAgain(); next != nil {
		r.lives, answer.Error = append(r.lives, next), r.refusal
	}
	for _, wait := range save.GetPoll() {
		answer.EndUs = append(answer.EndUs, r.end(wait))
	}
	if wait := save.GetWait(); wait != nil {
		if name := wait.GetSleepName(); name != "" && r.sleeps[name] == 0 {
			r.sleeps[name] = wait.GetSleepMs()
		}
		answer.Ready, answer.Warning = r.over(wait), r.warning
		if answer.GetReady() {
			r.deliver(wait, answer)
		}
	}
	return answer
}

func (r *run) receive(receive *pb.Receive) (saved []*pb.Step, taken []*pb.Signal) {
	r.receives = append(r.receives, receive)
	r.s.x.check(!r.has(receive.GetName()), "the receive %q is saved, and was sent again", receive.GetName())
	end := r.end(&pb.Suspend{SleepName: receive.GetTimeout()})
	if receive.GetCloseInbox() {
		taken, r.inbox = r.inbox, nil
	} else if i := r.unread(receive.GetSignal(), receive.GetSignals()); i >= 0 && (end == 0 || r.arrived[r.inbox[i]] < end) {
		taken, end = []*pb.Signal{r.inbox[i]}, r.arrived[r.inbox[i]]
		r.inbox = slices.Delete(r.inbox, i, i+1)
	} else if !receive.GetOrNone() && end == 0 {
		return nil, nil
	}
	for _, signal := range taken {
		signal.TakenBy = receive.GetName()
	}
	saved = []*pb.Step{{Name: receive.GetName(), Received: true, EndUs: end}}
	r.saved.Steps = append(r.saved.Steps, saved...)
	r.saved.Signals = append(r.saved.Signals, taken...)
	return saved, taken
}

// unread returns the index of the oldest signal with one of the names in the inbox, or -1.
func (r *run) unread(name string, others []string) int {
	return slices.IndexFunc(r.inbox, func(s *pb.Signal) bool {
		return s.GetName() == name || slices.Contains(others, s.GetName())
	})
}

func (r *run) has(name string) bool {
	return slices.ContainsFunc(r.saved.GetSteps(), func(s *pb.Step) bool { return s.GetName() == name })
}

func (r *run) outcomes(wait *pb.Suspend) []*pb.Input {
	all := slices.AppendSeq(slices.Clone(r.saved.GetInputs()), maps.Values(r.hidden))
	return slices.DeleteFunc(all, func(in *pb.Input) bool {
		return in.GetState() == pb.TaskState_TASK_STATE_UNSPECIFIED || !slices.Contains(wait.GetChildren(), in.GetName())
	})
}

func (r *run) over(wait *pb.Suspend) bool {
	switch {
	case wait.GetSleepName() != "":
		return r.has(wait.GetSleepName())
	case len(wait.GetChildren()) == 0:
		return r.unread(wait.GetSignal(), wait.GetSignals()) >= 0
	case wait.GetAny():
		return len(r.outcomes(wait)) > 0
	}
	return len(r.outcomes(wait)) == len(wait.GetChildren())
}

// wake ends a sleep.
func (r *run) wake(name string) {
	r.saved.Steps = append(r.saved.Steps, &pb.Step{Name: name, Slept: true, EndUs: r.tick()})
}

// succeed gives a child the result "out".
func (r *run) succeed(child string) {
	i := slices.IndexFunc(r.saved.GetInputs(), func(in *pb.Input) bool { return in.GetName() == child })
	r.s.x.check(i >= 0, "the child %q was not started", child)
	r.saved.Inputs[i] = finished(child)[0]
	r.saved.Inputs[i].EndUs, r.saved.Inputs[i].Unseen = r.tick(), true
}

func (r *run) signal(name, id, value string) {
	s := &pb.Signal{Name: name, SignalId: id, Value: []byte(value)}
	r.inbox, r.arrived[s] = append(r.inbox, s), r.tick()
}

// returns expects the task's result.
func (r *run) returns(want string) {
	result := r.advance()
	ok := result.GetFailure() == nil && string(result.GetResult()) == want
	r.s.x.check(ok, "want the result %q, got {%v}", want, result)
}

// fails expects the failure of an attempt.
func (r *run) fails(why reason.Reason) *pb.Failure {
	r.advance()
	return r.s.failed(r.last, why)
}

// waits expects a suspension with exactly these waits, each as "sleep NAME", "signal NAME" or "child NAME".
func (r *run) waits(want ...string) {
	result := r.advance()
	var got []string
	for _, wait := range result.GetSuspend() {
		for _, name := range wait.GetChildren() {
			got = append(got, "child "+name)
		}
		if name := wait.GetSleepName(); name != "" {
			r.s.x.check(r.sleeps[name] > 0, "the sleep %q is in the result, but was in no save", name)
			got = append(got, "sleep "+name)
		}
		if name := wait.GetSignal(); name != "" {
			got = append(got, "signal "+name)
		}
	}
	slices.Sort(got)
	r.s.x.check(slices.Equal(got, slices.Sorted(slices.Values(want))), "want the waits %q, got {%v}", want, result)
}

// wantRan checks which functions of steps have begun since its last call.
func (r *run) wantRan(names ...string) {
	equal(r.s.x, "the steps that ran", r.ran, names)
	r.ran = nil
}
