package console

import (
	"fmt"
	"html/template"
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

type attemptRow struct {
	Number                                      int32
	Worker, Took, Class, Reason, Message, Stack string
	Started                                     template.HTML
}

// attempts formats the attempts.
func (p *page) attempts(t *pb.Task) (rows []attemptRow) {
	all := t.GetAttempts()
	if t.GetManual() {
		return nil
	}
	end := func(a *pb.Attempt) time.Time {
		if a.GetEndTime() == nil {
			return p.info.GetTime().AsTime()
		}
		return a.GetEndTime().AsTime()
	}
	for i, a := range all {
		start, f := a.GetStartTime().AsTime(), a.GetFailure()
		row := attemptRow{
			Number: a.GetAttempt(), Worker: a.GetWorkerId(), Started: moment(a.GetStartTime()), Took: p.duration(end(a).Sub(start)), Class: "succeeded",
			Reason: p.causeOf(f), Message: clean(messageOf(f)), Stack: clean(f.GetStack()),
		}
		switch {
		case a.GetEndTime() == nil:
			row.Class = "running"
		case runs.StepBacksOff(f):
			row.Class = "failed"
		case f.GetReason() == string(reason.Suspended):
			row.Reason, row.Message = "", p.T["Suspended"]
		case f.GetReason() == string(reason.Snoozed):
			row.Reason, row.Message = "", strings.TrimSuffix(p.T["Snoozed"]+": "+row.Message, ": ")
		case runs.WasCancelled(f, i == len(all)-1 && hasFailed(t)):
			row.Class = "cancelled"
		case f != nil:
			row.Class = "failed"
		default:
			row.Message = p.T["SUCCEEDED"]
		}
		rows = append(rows, row)
	}
	return rows
}

func hasFailed(t *pb.Task) bool { return t.GetState() == pb.TaskState_TASK_STATE_FAILED }

// causeOf formats the reason of a failure, with the type of its error and its step.
func (lc locale) causeOf(f *pb.Failure) string {
	text := cause(f.GetReason(), f.GetErrorType())
	if runs.StepBacksOff(f) {
		text = cause(lc.T["FailedTry"], f.GetErrorType())
	}
	if f.GetStep() != "" {
		text += " · " + lc.T["StepRow"] + " " + short(f.GetStep(), 128)
	}
	return text
}

// lastStack moves the stack of the last attempt that has ended out of rows, for the top of the page.
func (lc locale) lastStack(rows []attemptRow) *named {
	i := len(rows) - 1
	if i >= 0 && rows[i].Class == "running" {
		i--
	}
	if i < 0 || rows[i].Stack == "" {
		return nil
	}
	stack := &named{fmt.Sprintf(lc.T["StackOf"], rows[i].Number), rows[i].Stack}
	rows[i].Stack = ""
	return stack
}

// attemptCounts says how many attempts have failed. It names their limit only while another may follow.
func (lc locale) attemptCounts(t *pb.Task) string {
	made := 0
	if all := t.GetAttempts(); len(all) > 0 {
		made = int(all[len(all)-1].GetAttempt())
	}
	var waited, cancelled, broken int32
	for i, a := range t.GetAttempts() {
		switch why := reason.Reason(a.GetFailure().GetReason()); {
		case why == reason.Suspended || why == reason.Snoozed:
			waited++
		case runs.WasCancelled(a.GetFailure(), i == len(t.GetAttempts())-1 && hasFailed(t)):
			cancelled++
		case a.GetFailure() != nil:
			broken++
		}
	}
	failed := max(t.GetFailedAttempts(), broken-t.GetLostAttempts()) // the task counts only those that use up its limit
	text := fmt.Sprintf(lc.T["AttemptsText"], made, failed, t.GetLostAttempts())
	if waited > 0 {
		text += " " + fmt.Sprintf(lc.T["AttemptsWaited"], lc.bound(int64(waited), made == len(t.GetAttempts())))
	}
	if cancelled > 0 {
		text += " " + fmt.Sprintf(lc.T["AttemptsCancelled"], lc.bound(int64(cancelled), made == len(t.GetAttempts())))
	}
	if t.GetFinishTime() == nil {
		text += " " + fmt.Sprintf(lc.T["AttemptsLimit"], t.GetMaxAttempts())
	}
	return text
}

// noRetry says why no attempt followed the last one; empty if that is not known or does not apply.
func (lc locale) noRetry(t *pb.Task) string {
	switch t.GetNoRetry() {
	case pb.NoRetry_NO_RETRY_NOT_REQUESTED:
		return lc.T["RetryNotRequested"]
	case pb.NoRetry_NO_RETRY_ATTEMPTS_USED:
		return fmt.Sprintf(lc.T["AttemptsUsed"], t.GetMaxAttempts())
	case pb.NoRetry_NO_RETRY_TIME_TO_LIVE:
		return lc.T["TimeToLiveEnded"]
	case pb.NoRetry_NO_RETRY_WORKERS_LOST:
		return lc.T["WorkersLost"]
	default:
		return ""
	}
}

// progressData is the progress of a task in its page. Text is empty if there is none.
type progressData struct{ Text, Bar string }

func (lc locale) progress(x *pb.TaskProgress) progressData {
	if x == nil {
		return progressData{}
	}
	return progressData{lc.decimal(x.GetPercent()) + " % " + short(x.GetMessage(), 300), bar(0, x.GetPercent(), 100)}
}
