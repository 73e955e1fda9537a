package client

import (
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// WithSteps makes Get return what the task's handler has saved, its failed steps and its signals. The values
// come only together with WithPayload.
func WithSteps() GetOption {
	return func(o *getOptions) { o.steps = true }
}

// Step is a step, a checkpoint, a sleep or a receive that a handler has saved.
type Step struct {
	Name string   `json:"name"`
	Kind StepKind `json:"kind"`
	// Attempt is the number of the attempt that saved it.
	Attempt int       `json:"attempt"`
	Started time.Time `json:"start_time"`
	Ended   time.Time `json:"end_time"` // that of a sleep may be in the future
	// Value is nil without WithPayload, or if the caller may not see it. Size is always its length.
	Value []byte `json:"value"`
	Size  int64  `json:"value_bytes"`
}

// StepKind is the call that has saved a Step.
type StepKind string

// The kinds of steps.
const (
	KindStep       StepKind = "STEP"
	KindCheckpoint StepKind = "CHECKPOINT"
	KindSleep      StepKind = "SLEEP"
	KindReceive    StepKind = "RECEIVE" // what it has taken is in TaskInfo.Signals
	KindCloseInbox StepKind = "CLOSE_INBOX"
)

// StepTry is a try of a step that has not ended. The zero value means that there is none.
type StepTry struct {
	Name string `json:"name"`
	// Number is that of the try, from 1.
	Number int `json:"try_number"`
	// LastError is the error of the try before, if the caller may see it.
	LastError string `json:"last_error,omitempty"`
}

func stepTryOf(t *pb.StepTry) StepTry {
	return StepTry{Name: t.GetName(), Number: int(t.GetTryNumber()), LastError: t.GetLastError()}
}

// StateCount is a number of tasks in one state.
type StateCount struct {
	State State `json:"state"`
	Tasks int   `json:"tasks"`
}

func stepsOf(steps []*pb.TaskStep) (all []Step) {
	for _, s := range steps {
		all = append(all, Step{
			Name: s.GetName(), Kind: StepKind(strings.TrimPrefix(s.GetKind().String(), "STEP_KIND_")), Attempt: int(s.GetAttempt()),
			Started: convert.Time(s.GetStartTime()), Ended: convert.Time(s.GetEndTime()), Value: s.GetValue(), Size: s.GetValueBytes(),
		})
	}
	return all
}

func countsOf(counts []*pb.StateCount) (all []StateCount) {
	for _, c := range counts {
		all = append(all, StateCount{stateOf(c.GetState()), int(c.GetTasks())})
	}
	return all
}
