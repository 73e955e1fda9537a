package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/auth"
	"reparto/internal/wire/runs"
)

// signalForm is the data of the form that sends a signal.
type signalForm struct {
	// Names are those of the awaited signals, or else that of the last one.
	Names []string
}

// signalForm returns nil if the task takes no signal from the caller.
func (p *page) signalForm(t *pb.Task) *signalForm {
	allowed := p.May.Administer || auth.Matches(p.Caller.GetAnswer(), t.GetFunction())
	if !allowed || t.GetFinishTime() != nil || t.GetManual() {
		return nil
	}
	form := &signalForm{Names: t.GetAwaitedSignals()}
	if sent := t.GetSignals(); len(form.Names) == 0 && len(sent) > 0 {
		form.Names = []string{sent[len(sent)-1].GetName()}
	}
	return form
}

func (a *action) sendSignal() (outcome, error) {
	_, err := a.api.tasks.SendSignal(a.r.Context(), &pb.SendSignalRequest{
		TaskId: a.subject.name, Name: a.r.PostFormValue("name"),
		SignalId: a.r.PostFormValue("ticket"), // a copy of the form may reach another balancer
		Value:    []byte(strings.ReplaceAll(a.r.PostFormValue("payload"), "\r\n", "\n")),
	})
	if err != nil {
		return outcome{}, atFieldOf(map[reason.Reason]string{reason.SignalName: "name"}, err)
	}
	return a.done("SignalSent"), nil
}

// changeTask retries or cancels a task.
func (a *action) changeTask() (outcome, error) {
	if err := a.checkDependents(); err != nil {
		return outcome{}, err
	}
	do := a.r.PathValue("do")
	if err := a.changeOne(a.subject.name, do); err != nil {
		return outcome{}, err
	}
	if do == "retry" {
		return a.done("TaskRetried"), nil
	}
	return a.done("TaskCancelled"), nil
}

// checkDependents returns errOutdated if the task has more dependents than its page showed, since they are cancelled
// and retried with it. It reads no more than a small run.
func (a *action) checkDependents() error {
	shown, isCounted := a.shownCount("dependents")
	if !isCounted {
		return nil
	}
	t, err := a.api.basicTask(a.subject.name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(a.r.Context(), runTime)
	defer cancel()
	run, err := runs.Read(ctx, a.api.tasks, t, runs.Options{MaxTasks: smallRunTasks, Now: time.Now()})
	if err == nil && int64(run.Dependents()) > shown {
		return errOutdated
	}
	return err
}

func (a *action) changeOne(id, do string) error {
	switch do {
	case "retry":
		return a.retryByForm(id)
	case "cancel":
		return a.api.cancelTask(id)
	}
	return status.Errorf(codes.InvalidArgument, "nothing is called %q", short(do, 20))
}

// cancelTask returns errOutdated if the task has another outcome.
func (cl *clients) cancelTask(id string) error {
	resp, err := cl.tasks.CancelTask(cl.r.Context(), &pb.CancelTaskRequest{TaskId: id})
	if t := resp.GetTask(); t.GetFinishTime() != nil && t.GetState() != pb.TaskState_TASK_STATE_CANCELLED {
		return errOutdated
	}
	return err
}

// waitsOnlyForTime reports whether RescheduleTask can run a task now.
func waitsOnlyForTime(x *pb.ExplainTaskResponse) bool {
	other := func(wait string) bool { return wait != "delay" && wait != "backoff" }
	return len(x.GetWaitsFor()) > 0 && !slices.ContainsFunc(x.GetWaitsFor(), other)
}

func (a *action) runNow() (outcome, error) {
	req := &pb.RescheduleTaskRequest{TaskId: a.subject.name, Delay: durationpb.New(0)}
	if _, err := a.api.tasks.RescheduleTask(a.r.Context(), req); err != nil {
		return outcome{}, err
	}
	return a.done("TaskRunsNow"), nil
}

// offeredNames is how many of its first and of its last names the page of a task offers for a retry.
const offeredNames = 100

// againData says how a task that has saved something can be retried.
type againData struct {
	// Plain says what a retry without a name repeats, or why there is none.
	Plain     string
	NeedsName bool
	Names     []string
}

func (lc locale) again(run *runs.Run, t *pb.Task) *againData {
	d := &againData{Names: run.Names(), Plain: lc.T["RetryKeepsSteps"]}
	if len(d.Names) > 2*offeredNames {
		d.Names = slices.Delete(d.Names, offeredNames, len(d.Names)-offeredNames)
	}
	if step := t.GetFailure().GetStep(); step != "" {
		d.Plain = fmt.Sprintf(lc.T["RetryRepeatsStep"], short(step, 128))
	}
	if slices.ContainsFunc(run.Nodes[0].Children, func(c *runs.Node) bool { return c.CleanUp }) {
		d.Plain, d.NeedsName = lc.T["RetryNeedsName"], true
	}
	return d
}

// takenSignal returns the name of the signal that a receive has taken, or "".
func takenSignal(t *pb.Task, receive string) string {
	isReceive := func(s *pb.TaskStep) bool {
		return s.GetName() == receive && s.GetKind() == pb.StepKind_STEP_KIND_RECEIVE
	}
	for _, s := range t.GetSignals() {
		if s.GetTakenBy() == receive && slices.ContainsFunc(t.GetSteps(), isReceive) {
			return s.GetName()
		}
	}
	return ""
}

// someNames lists names, and counts those that are too many.
func (lc locale) someNames(names []string) string {
	text := strings.Join(names[:min(len(names), offeredNames)], ", ")
	if more := len(names) - offeredNames; more > 0 {
		text = fmt.Sprintf(lc.T["AndMore"], text, lc.number(int64(more)))
	}
	return text
}

// signalSenders says who has sent which signals to a task, the latest first.
func signalSenders(t *pb.Task) string {
	const most = 10
	var all []string
	for _, s := range slices.Backward(t.GetSignals()) {
		text := s.GetSentBy() + " (" + s.GetName() + ")"
		if s.GetSentBy() == "" || slices.Contains(all, text) {
			continue
		}
		if len(all) == most {
			all = append(all, "…")
			break
		}
		all = append(all, text)
	}
	return clean(strings.Join(all, ", "))
}
