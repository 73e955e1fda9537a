package runs

import (
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// waits says how the waits of one task's handler have ended, by their names.
type waits struct {
	taken map[string][]*pb.TaskSignal
	ended map[string]time.Time // of receives and children; zero for a child that has no outcome
	// attempts has the failure of each, by its number.
	attempts map[int32]*pb.Failure
}

func waitsOf(n *Node, t *pb.Task) waits {
	w := waits{taken: map[string][]*pb.TaskSignal{}, ended: map[string]time.Time{}}
	w.attempts = map[int32]*pb.Failure{}
	for _, a := range t.GetAttempts() {
		w.attempts[a.GetAttempt()] = a.GetFailure()
	}
	for _, s := range t.GetSignals() {
		w.taken[s.GetTakenBy()] = append(w.taken[s.GetTakenBy()], s)
	}
	for _, s := range t.GetSteps() {
		if s.GetKind() == pb.StepKind_STEP_KIND_RECEIVE {
			w.ended[s.GetName()] = timeOf(s.GetEndTime())
		}
	}
	for _, c := range n.Children {
		w.ended[c.Name] = c.Finished
	}
	return w
}

// complete gives a receive its signals, and ends the sleep of a timeout with the wait that it limits.
func (w waits) complete(row *Row) {
	taken := w.taken[row.Name]
	for _, s := range taken {
		row.Signals = append(row.Signals, s.GetName())
	}
	if row.Kind == ReceiveRow && len(taken) == 1 {
		row.Value = taken[0].GetValue()
		row.ValueBytes = taken[0].GetValueBytes()
	}
	i := strings.LastIndex(row.Name, "~timeout")
	if row.Kind != SleepRow || i < 0 {
		return
	}
	if end := w.ended[row.Name[:i]]; !end.IsZero() && (row.End.IsZero() || !end.After(row.End)) {
		row.State, row.End = Succeeded, latest(row.Start, end)
		row.Spans = []Span{{Slept, row.Period}}
	}
}

// IsTimeout reports whether the row is the sleep that limits a wait.
func (r *Row) IsTimeout() bool {
	return r.Kind == SleepRow && addedSleep.MatchString(r.Name) && !retrySleep.MatchString(r.Name)
}

// failedTry returns the error after which a step has begun the backoff of a row, in this attempt. It returns nil for
// any other row, and if the error is not known.
func (w waits) failedTry(row *Row, attempt int32) *pb.Failure {
	step, _ := row.FailedTry()
	f := w.attempts[attempt]
	if !StepBacksOff(f) || f.GetStep() != step || f.GetErrorType()+f.GetMessage() == "" {
		return nil
	}
	return &pb.Failure{ErrorType: f.GetErrorType(), Message: f.GetMessage()}
}

// StepBacksOff reports whether an attempt with this failure was suspended until the next try of a step.
func StepBacksOff(f *pb.Failure) bool {
	return f.GetReason() == string(reason.Suspended) && f.GetStep() != ""
}

// unreadSignals returns the rows of the signals that a task's handler has not taken.
func (o *outliner) unreadSignals(n *Node, t *pb.Task) (rows []*Row) {
	for _, s := range t.GetSignals() {
		sent := timeOf(s.GetSendTime())
		switch {
		case s.GetTakenBy() != "":
		case o.All || len(rows) < lastSteps:
			row := &Row{Kind: SignalRow, Node: n, Name: s.GetName(), State: Unread, Value: s.GetValue()}
			row.Period = Period{sent, n.Finished}
			rows = append(rows, row)
		case len(rows) == lastSteps:
			rows = append(rows, &Row{Kind: SignalsRow, Node: n, Number: 1, State: Unread, Period: Period{sent, n.Finished}})
		default:
			rows[lastSteps].Number++
		}
	}
	return rows
}

// presentRows returns the step that a task is in, and the signals for which it waits. Their starts are not known.
func presentRows(n *Node, t *pb.Task) (rows []*Row) {
	if try := t.GetRunningStep(); try != nil {
		rows = append(rows, &Row{Kind: StepRow, Node: n, Name: try.GetName(), State: Running, Try: try})
	}
	for _, name := range t.GetAwaitedSignals() {
		rows = append(rows, &Row{Kind: SignalRow, Node: n, Name: name, State: Waiting})
	}
	return rows
}
