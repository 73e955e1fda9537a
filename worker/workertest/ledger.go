package workertest

import (
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/jsonstring"
	"reparto/internal/wire/retentionmark"
	"reparto/worker"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/steps"
)

// These are as in a balancer.
const (
	defaultMaxPayload = 3 << 20
	maxSavedBytes     = 64 << 20
	defaultTTL        = 7 * 24 * time.Hour
	// nameOverhead is what a step or a child counts beside its name and content, in bytes.
	nameOverhead = 24
)

// ledger is what a balancer would keep of a task. The mutex of its Run guards it.
type ledger struct {
	// State has lists that are only appended to or replaced, so a copy stays as it is.
	steps.State
	taskID     string
	maxPayload int // bytes
	// names are in the order in which they were first saved.
	names []string
	// sizes has what each name counts, and bytes their sum.
	sizes map[string]int
	bytes int
	// recordBytes is what the records count.
	recordBytes int
	children    map[string]*child
	// now is the time that sleeps and Run.Advance have let pass.
	now time.Duration
	// sleeps has the end of each, as a value of now.
	sleeps map[string]time.Duration
	inbox  inbox
	// finished means that the task has its outcome, and cleanedUp that it had clean-ups then.
	finished, cleanedUp bool
	// failedStep is Failure.step of the last attempt.
	failedStep string
	// keySeed is AssignTask.key_seed.
	keySeed []byte
	// stamped is the last result of stamp.
	stamped int64
	// begunAgain counts the earlier lives. If there are any, payload is that of this one.
	begunAgain int
	payload    []byte
}

type child struct {
	task worker.Task
	run  Run
	// expires is a value of ledger.now; 0 unless the child is manual.
	expires              time.Duration
	cleanUp, omitsResult bool
	// called means that its handler has run, and calledAt is the last ledger.now at which it did.
	called   bool
	calledAt time.Duration
	// outcome is replaced when the child ends.
	outcome *pb.Input
}

func (c *child) ended() bool { return c.outcome.GetState() != pb.TaskState_TASK_STATE_UNSPECIFIED }

func (l *ledger) beginAttempt(t worker.Task, maxPayload int) {
	if l.sizes == nil {
		l.sizes, l.children, l.sleeps = map[string]int{}, map[string]*child{}, map[string]time.Duration{}
	}
	if l.keySeed == nil {
		l.keySeed = []byte(rand.Text())
	}
	l.taskID, l.maxPayload = t.ID, maxPayload
}

func (l *ledger) finishAttempt(end steps.Ending) {
	l.failedStep = end.Step
	if end.Replaces {
		l.Records, l.recordBytes = nil, 0
	}
	_ = l.addRecord(end.Journal) // a result's record is dropped if it does not fit
}

func refusal(why reason.Reason, format string, args ...any) *pb.Error {
	return &pb.Error{Reason: string(why), Message: fmt.Sprintf(format, args...)}
}

func resultTooLarge(size, limit int) error {
	err := fmt.Errorf("the result has %d bytes; at most %d are allowed (Run.MaxPayload)", size, limit)
	return worker.Fail(string(reason.ResultTooLarge), err)
}

func (l *ledger) addRecord(record []byte) *pb.Error {
	if len(record) == 0 {
		return nil
	}
	size := l.recordBytes + len(record) + journal.RecordOverhead
	if size > journal.MaxBytes {
		return refusal(reason.JournalFull, "the journal has no room for the record")
	}
	l.Records, l.recordBytes = append(l.Records, record), size
	return nil
}

// admit lets a name have content of this size, or refuses that.
func (l *ledger) admit(name string, content int) *pb.Error {
	before, known := l.sizes[name]
	size := nameOverhead + len(name) + content
	if !known && len(l.sizes) == steps.MaxNames {
		return refusal(reason.TooManySteps,
			"with %q, the task has more than %d steps, sleeps and children", name, steps.MaxNames)
	}
	most := max(maxSavedBytes, l.maxPayload)
	if total := l.bytes + l.inbox.bytes + size - before; size > before && total > most {
		return refusal(reason.NotesTooLarge,
			"with %q, the task's steps, signals and results of children have %d bytes; at most %d are allowed",
			name, total, most)
	}
	if !known {
		l.names = append(l.names, name)
	}
	l.sizes[name] = size
	l.bytes += size - before
	return nil
}

// apply stores all of a save, and answers it as if its wait were not over.
func (l *ledger) apply(s *pb.Save) *pb.Saved {
	if refused := l.addRecord(s.GetJournal()); refused != nil {
		return &pb.Saved{Error: refused}
	}
	if refused := l.checkNames(s); refused != nil {
		return &pb.Saved{Error: refused}
	}
	for _, step := range s.GetSteps() {
		if size := len(step.GetValue()); size > l.maxPayload {
			return &pb.Saved{Error: refusal(reason.NotesTooLarge,
				"the value of %q has %d bytes; at most %d are allowed (Run.MaxPayload)",
				step.GetName(), size, l.maxPayload)}
		}
		if refused := l.admit(step.GetName(), len(step.GetValue())); refused != nil {
			return &pb.Saved{Error: refused}
		}
		l.Steps = append(l.Steps, step)
	}
	saved := &pb.Saved{}
	if s.GetBeginAgain() != nil {
		saved.Error = l.beginAgain(s.GetBeginAgain())
	}
	for _, w := range s.GetPoll() {
		saved.EndUs = append(saved.EndUs, l.endOf(w))
	}
	if s.GetReceive() != nil {
		l.receive(s.GetReceive(), saved)
	}
	for _, c := range s.GetChildren() {
		refused := l.start(c)
		var kept *pb.Input
		if refused == nil {
			kept = l.children[c.GetName()].outcome
		}
		saved.Children = append(saved.Children, &pb.Enqueued{TaskId: kept.GetTaskId(), Error: refused})
		saved.Digests = append(saved.Digests, kept.GetDigest())
	}
	name := s.GetWait().GetSleepName()
	if _, known := l.sleeps[name]; name != "" && !known {
		saved.Error = l.admit(name, 0)
		if saved.GetError() == nil {
			l.sleeps[name] = l.now + time.Duration(s.GetWait().GetSleepMs())*time.Millisecond
		}
	}
	return saved
}

// checkNames refuses the name of a sleep for a step or a child. The SDK knows only the sleeps that are over.
func (l *ledger) checkNames(s *pb.Save) *pb.Error {
	names := make([]string, 0, 1) // on the stack, for the usual single name
	for _, step := range s.GetSteps() {
		names = append(names, step.GetName())
	}
	for _, c := range s.GetChildren() {
		names = append(names, c.GetName())
	}
	for _, name := range names {
		if _, isSleep := l.sleeps[name]; isSleep {
			return refusal(reason.StepNameReused, "%q is the name of a sleep of this task", name)
		}
	}
	return nil
}

func (l *ledger) start(c *pb.Child) *pb.Error {
	name, t := c.GetName(), c.GetTask()
	id := l.taskID + ":" + name
	if l.begunAgain > 0 {
		id = fmt.Sprint(id, ":", l.begunAgain+1)
	}
	if l.children[name] != nil {
		return nil
	}
	if size := len(t.GetPayload()); size > l.maxPayload {
		return refusal(reason.PayloadTooLarge,
			"the payload has %d bytes; at most %d are allowed (Run.MaxPayload)", size, l.maxPayload)
	}
	if refused := l.admit(name, len(id)); refused != nil {
		return refused
	}
	started := &child{outcome: &pb.Input{Name: name, TaskId: id, Digest: steps.Digest(t)}}
	started.cleanUp, started.omitsResult = c.GetOnAbort(), c.GetOmitResult()
	started.task = worker.Task{
		ID: id, Function: t.GetFunction(), Payload: t.GetPayload(), Key: t.GetKey(),
		Metadata: retentionmark.Unmarked(jsonstring.Unmarked(t.GetMetadata())),
		Priority: int(t.GetPriority()),
	}
	if t.GetManual() {
		started.expires = l.now + timeToLive(t)
	}
	l.children[name] = started
	l.Children = append(l.Children, started.outcome)
	return nil
}

func timeToLive(t *pb.EnqueueTask) time.Duration {
	switch {
	case t.GetExpireTime() != nil:
		return max(time.Until(t.GetExpireTime().AsTime()), 1)
	case t.GetTimeToLive().AsDuration() > 0:
		return t.GetTimeToLive().AsDuration()
	}
	return defaultTTL
}

// end gives a child its outcome. For the parent, a result that does not fit is a failure.
func (l *ledger) end(c *child, outcome *pb.Input) {
	outcome.Name, outcome.TaskId, outcome.Digest = c.outcome.GetName(), c.outcome.GetTaskId(), c.outcome.GetDigest()
	if c.omitsResult {
		outcome.Result = nil
	}
	if refused := l.admit(outcome.GetName(), len(outcome.GetTaskId())+len(outcome.GetResult())); refused != nil {
		outcome.State, outcome.Result = pb.TaskState_TASK_STATE_FAILED, nil
		outcome.Failure = &pb.Failure{Reason: string(reason.ResultTooLarge), Message: refused.GetMessage()}
	}
	outcome.EndUs = l.stamp()
	if outcome.GetState() == pb.TaskState_TASK_STATE_EXPIRED {
		outcome.EndUs = c.expires.Microseconds() + 1
	}
	c.outcome = outcome
	l.Children = append(l.Children, outcome)
}

// endSleep lets the time pass until the end of a sleep.
func (l *ledger) endSleep(name string) {
	l.now = max(l.now, l.sleeps[name])
	l.Steps = append(l.Steps, &pb.Step{Name: name, Slept: true})
}

// outcomes returns those of a wait's children, and whether the wait is over.
func (l *ledger) outcomes(w *pb.Suspend) (inputs []*pb.Input, over bool) {
	if len(w.GetChildren()) == 0 {
		return nil, l.inbox.oldest(w) != nil
	}
	for _, name := range w.GetChildren() {
		if c := l.children[name]; c != nil && c.ended() {
			inputs = append(inputs, c.outcome)
		}
	}
	return inputs, len(inputs) > 0 && (w.GetAny() || len(inputs) == len(w.GetChildren()))
}

// firstExpiry returns the first time at which an open manual child of these waits expires.
func (l *ledger) firstExpiry(waits []*pb.Suspend) (_ time.Duration, ok bool) {
	var times []time.Duration
	for _, w := range waits {
		for _, name := range w.GetChildren() {
			if c := l.children[name]; c.expires > 0 && !c.ended() {
				times = append(times, c.expires)
			}
		}
	}
	if len(times) == 0 {
		return 0, false
	}
	return slices.Min(times), true
}
