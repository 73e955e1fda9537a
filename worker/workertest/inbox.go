package workertest

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker"
	"reparto/worker/internal/steps"
)

// These are as in a balancer.
const maxSignals, maxDeletedSignals = 5000, 1000

type signal struct {
	*pb.Signal
	// sent is a value of ledger.now, and stamp one of ledger.stamp.
	sent  time.Duration
	stamp int64
	bytes int
}

// inbox has the signals of a task. The mutex of its Run guards it.
type inbox struct {
	// all has them in the order of their arrival. TakenBy is empty while one is unread.
	all []*signal
	// deleted are the last that have left all. A repeat of one changes nothing.
	deleted []*signal
	// sent counts all that have ever come.
	sent int
	// bytes is what they count.
	bytes int
	// closedBy is the name under which the handler has closed the inbox; empty while it is open.
	closedBy string
}

// Send puts a signal into the task's inbox, as client.Client.Send does. It may be called before the first Call, and
// while one runs. A refusal is a *worker.StepError with the balancer's reason, such as INBOX_CLOSED.
func (r *Run) Send(s worker.Signal) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if refused := r.ledger.send(s, r.maxPayload()); refused != nil {
		return &worker.StepError{Name: s.Name, Reason: refused.GetReason(), Message: refused.GetMessage()}
	}
	return nil
}

// Unread returns the signals that the handler has not taken, oldest first.
func (r *Run) Unread() (unread []worker.Signal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.ledger.inbox.all {
		if s.GetTakenBy() == "" {
			unread = append(unread, worker.Signal{Name: s.GetName(), Value: slices.Clone(s.GetValue()), ID: s.GetSignalId()})
		}
	}
	return unread
}

func (l *ledger) send(s worker.Signal, maxPayload int) *pb.Error {
	in := &l.inbox
	known := slices.Concat(in.all, in.deleted)
	same := slices.IndexFunc(known, func(other *signal) bool {
		return other.GetName() == s.Name && other.GetSignalId() == s.ID
	})
	size := nameOverhead + len(s.Name) + len(s.ID) + len(s.Value)
	switch {
	case !steps.ValidName(s.Name):
		return refusal(reason.SignalName, "a name has 1 to 128 bytes of UTF-8, without control characters")
	case s.ID != "" && !steps.ValidName(s.ID):
		return refusal(reason.SignalID, "an ID has at most 128 bytes of UTF-8, without control characters")
	case len(s.Value) > maxPayload:
		return refusal(reason.PayloadTooLarge,
			"the value has %d bytes; at most %d are allowed (Run.MaxPayload)", len(s.Value), maxPayload)
	case same >= 0 && bytes.Equal(known[same].GetValue(), s.Value):
		return nil
	case same >= 0:
		return refusal(reason.SignalIDConflict, "the task has a signal with the ID %q and another value", s.ID)
	case l.finished:
		return refusal(reason.TaskFinished, "the task has its outcome")
	case in.closedBy != "":
		return refusal(reason.InboxClosed, "the handler has closed its inbox")
	case len(in.all) == maxSignals || l.bytes+in.bytes+size > max(maxSavedBytes, maxPayload)/2:
		return refusal(reason.InboxFull, "the task has no room for further signals")
	}
	in.sent++
	if s.ID == "" {
		s.ID = fmt.Sprint("signal~", in.sent)
	}
	content := &pb.Signal{Name: s.Name, SignalId: s.ID, Value: slices.Clone(s.Value)}
	in.all = append(in.all, &signal{content, l.now, l.stamp(), size})
	in.bytes += size
	return nil
}

func (in *inbox) deleteIf(gone func(*signal) bool) {
	for _, s := range in.all {
		if gone(s) {
			in.deleted = append(in.deleted, s)
			in.bytes -= s.bytes
		}
	}
	in.all = slices.DeleteFunc(in.all, gone)
	in.deleted = in.deleted[max(len(in.deleted)-maxDeletedSignals, 0):]
}

// signalNames is a receive or a wait.
type signalNames interface {
	GetSignal() string
	GetSignals() []string
}

// oldest returns the oldest unread signal that has one of the names, or nil.
func (in *inbox) oldest(of signalNames) *signal {
	for _, s := range in.all {
		if s.GetTakenBy() == "" && (s.GetName() == of.GetSignal() || slices.Contains(of.GetSignals(), s.GetName())) {
			return s
		}
	}
	return nil
}

// receive applies that part of a save, and adds it to the answer.
func (l *ledger) receive(receive *pb.Receive, answer *pb.Saved) {
	name := receive.GetName()
	var chosen []*signal
	timedOut := l.sleepEnd(receive.GetTimeout()) != 0
	switch s := l.inbox.oldest(receive); {
	case receive.GetCloseInbox():
		chosen = slices.DeleteFunc(slices.Clone(l.inbox.all), func(s *signal) bool { return s.GetTakenBy() != "" })
	case s != nil && (!timedOut || s.sent <= l.sleeps[receive.GetTimeout()]):
		chosen = []*signal{s}
	case !receive.GetOrNone() && !timedOut:
		return
	}
	answer.Error = l.admit(name, 0)
	if answer.GetError() != nil {
		return
	}
	if receive.GetCloseInbox() && l.inbox.closedBy == "" {
		l.inbox.closedBy = name
	}
	for _, s := range chosen {
		s.TakenBy = name
		answer.Signals = append(answer.Signals, proto.CloneOf(s.Signal))
	}
	answer.Steps = []*pb.Step{{Name: name, Received: true}}
	l.Steps, l.Signals = append(l.Steps, answer.GetSteps()...), append(l.Signals, answer.GetSignals()...)
}
