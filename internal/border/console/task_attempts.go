package console

import (
	"fmt"
	"html/template"
	"time"

	pb "reparto/gen/reparto/v1"
)

type attemptRow struct {
	Number                                              int32
	Worker, Took, Class, Points, Reason, Message, Stack string
	Started                                             template.HTML
}

// attempts formats the attempts, with a timeline from the first start to the last end.
func (p *page) attempts(t *pb.Task) (rows []attemptRow) {
	all := t.GetAttempts()
	if len(all) == 0 {
		return nil
	}
	end := func(a *pb.Attempt) time.Time {
		if a.GetEndTime() == nil {
			return p.info.GetTime().AsTime()
		}
		return a.GetEndTime().AsTime()
	}
	first := all[0].GetStartTime().AsTime()
	whole := max(end(all[len(all)-1]).Sub(first), 1).Seconds()
	for _, a := range all {
		start, f := a.GetStartTime().AsTime(), a.GetFailure()
		from, to := start.Sub(first).Seconds(), end(a).Sub(first).Seconds()
		row := attemptRow{
			Number: a.GetAttempt(), Worker: a.GetWorkerId(), Started: moment(a.GetStartTime()), Took: p.duration(end(a).Sub(start)), Class: "succeeded",
			Points: bar(min(from, 0.99*whole), max(to, from+0.01*whole), whole), // visible, however short
			Reason: cause(f.GetReason(), f.GetErrorType()), Message: clean(f.GetMessage()), Stack: clean(f.GetStack()),
		}
		switch {
		case a.GetEndTime() == nil:
			row.Class = "running"
		case f != nil:
			row.Class = "failed"
		default:
			row.Message = p.T["SUCCEEDED"]
		}
		rows = append(rows, row)
	}
	return rows
}

// lastStack moves the stack of the last attempt that has ended out of rows, for the top of the page.
func (p *page) lastStack(rows []attemptRow) *named {
	i := len(rows) - 1
	if i >= 0 && rows[i].Class == "running" {
		i--
	}
	if i < 0 || rows[i].Stack == "" {
		return nil
	}
	stack := &named{fmt.Sprintf(p.T["StackOf"], rows[i].Number), rows[i].Stack}
	rows[i].Stack = ""
	return stack
}

// attemptCounts says how many attempts have failed. It names their limit only while another may follow.
func (p *page) attemptCounts(t *pb.Task) string {
	made := 0
	if all := t.GetAttempts(); len(all) > 0 {
		made = int(all[len(all)-1].GetAttempt())
	}
	text := fmt.Sprintf(p.T["AttemptsText"], made, t.GetFailedAttempts(), t.GetLostAttempts())
	if t.GetFinishTime() == nil {
		text += " " + fmt.Sprintf(p.T["AttemptsLimit"], t.GetMaxAttempts())
	}
	return text
}

// noRetry says why no attempt followed the last one; empty if that is not known or does not apply.
func (p *page) noRetry(t *pb.Task) string {
	switch t.GetNoRetry() {
	case pb.NoRetry_NO_RETRY_NOT_REQUESTED:
		return p.T["RetryNotRequested"]
	case pb.NoRetry_NO_RETRY_ATTEMPTS_USED:
		return fmt.Sprintf(p.T["AttemptsUsed"], t.GetMaxAttempts())
	case pb.NoRetry_NO_RETRY_TIME_TO_LIVE:
		return p.T["TimeToLiveEnded"]
	case pb.NoRetry_NO_RETRY_WORKERS_LOST:
		return p.T["WorkersLost"]
	default:
		return ""
	}
}

// progressData is the progress of a task in its page. Text is empty if there is none.
type progressData struct{ Text, Bar string }

func (p *page) progress(t *pb.Task) progressData {
	x := t.GetProgress()
	if x == nil || t.GetState() == pb.TaskState_TASK_STATE_SUCCEEDED {
		return progressData{}
	}
	return progressData{p.decimal(x.GetPercent()) + " % " + short(x.GetMessage(), 300), bar(0, x.GetPercent(), 100)}
}
