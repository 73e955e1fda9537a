package api

import (
	"errors"
	"unicode/utf8"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// Answer is the outcome of a task on its way to a client. Err is set if the task was
// refused or ended without a worker's result.
type Answer struct {
	Number  uint64 // chosen by the client
	TaskID  string
	Outcome task.Outcome
	Text    bool // the client sent text and expects text
	// IsMethodCall is StreamTask.method_call.
	IsMethodCall bool
	Err          error
}

// Size returns the approximate size of the answer in bytes, in memory and in a frame.
func (a *Answer) Size() int {
	n := len(a.Outcome.Result) + task.MetadataBytes(a.Outcome.Metadata)
	if f := a.Outcome.Failure; f != nil {
		n += len(f.Reason) + len(f.Message) + len(f.Status) + len(f.ErrorType) + len(f.Step)
	}
	return n
}

// Fill writes an answer into a message, which must be empty.
func (s *Tasks) Fill(to *pb.StreamOutcome, a *Answer) {
	to.Number, to.TaskId = a.Number, a.TaskID
	if a.IsMethodCall && errors.Is(a.Err, ErrNeedsPlainCall) {
		to.NeedsPlainCall = true
		return
	}
	if a.Err == nil {
		a.Err = NoVerdict(&a.Outcome)
	}
	if a.Err == nil && a.Outcome.Blob != nil { // another client submitted the task, too
		a.Err = Refuse(errIsBlob)
	}
	if a.Err != nil {
		to.Error = FrameError(a.Err)
	} else {
		to.Attempt, to.WorkerId = int32(a.Outcome.Attempt), a.Outcome.WorkerID
		s.log.sent(a.TaskID)
	}
	if a.IsMethodCall {
		fillMethodCall(to, a)
	} else if a.Err == nil {
		fillTask(to, a)
	}
}

// fillTask completes the outcome of an ordinary task that has a worker's verdict.
func fillTask(to *pb.StreamOutcome, a *Answer) {
	if to.Failure = failureToWire(a.Outcome.Failure); to.Failure != nil {
		return
	}
	to.ResultJsonString = a.Outcome.JSONString
	if a.Text && utf8.Valid(a.Outcome.Result) {
		to.OptionalText = &pb.StreamOutcome_Text{Text: string(a.Outcome.Result)}
	} else {
		to.Result = a.Outcome.Result
	}
}

func (s *Tasks) outcome(a *Answer) *pb.StreamOutcome {
	o := &pb.StreamOutcome{}
	s.Fill(o, a)
	return o
}
