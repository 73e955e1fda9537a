package console

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/wire/runs"
)

// retryFromData is the data of the template "retryFrom".
type retryFromData struct {
	ID, From, Repeated, Kept string
	Shown                    string // the taskVersion
	// Effects has a table row for each kind of effect that the retry would have, with the names of the affected steps.
	Effects                 []planRow
	Incomplete, Interrupted bool
	// Signal is set if the retry starts at a step that has received a signal, and names that signal. Ancestor is the ID
	// of the topmost ancestor that is retried together with the task, if there is one.
	Signal, Ancestor string
}

type planRow struct{ Label, Names string }

// askRetryFrom returns the data of the confirmation page for a retry from a given step, which shows what that retry
// would do.
func (p *page) askRetryFrom() (any, error) {
	d := &retryFromData{ID: p.r.FormValue("task"), From: p.r.FormValue("from")}
	t, err := runs.Get(p.r.Context(), p.api.tasks, d.ID, pb.TaskView_TASK_VIEW_BASIC)
	if err != nil {
		return nil, err
	}
	p.Subtitle, d.Signal, d.Shown = d.ID, takenSignal(t, d.From), taskVersion(t)
	return d, p.readRun(t, func(run *runs.Run, _ bool) error {
		names := run.Names()
		i := slices.Index(names, d.From)
		if i < 0 && d.From == task.FromEnd {
			i = len(names)
		}
		if i < 0 {
			return status.Errorf(codes.NotFound, "the task has no step %q; choose one on its page", short(d.From, 128))
		}
		resp, err := p.readPlan(d)
		if err != nil {
			return err
		}
		// Show the steps before the chosen one as kept, and the rest as repeated. A step can land in the wrong list,
		// because `names` is sorted by timestamps, which may differ from the order in which the steps ran. So correct
		// both lists with the balancer's answer: the retry runs the steps in NewKeys again, and keeps those in
		// MaybeUndone.
		d.Kept = p.someNames(except(names[:i], resp.GetNewKeys()))
		d.Repeated = p.someNames(except(names[i:], resp.GetMaybeUndone()))
		p.showPlan(d, resp)
		d.Incomplete = d.Incomplete || run.Incomplete
		return nil
	})
}

func (p *page) readPlan(d *retryFromData) (*pb.RetryTaskResponse, error) {
	resp, err := p.api.tasks.RepairTask(p.r.Context(), &pb.RepairTaskRequest{
		Retry: &pb.RetryTaskRequest{TaskId: d.ID, FromName: d.From}, DryRun: true,
	})
	return resp.GetRetry(), err
}

func (p *page) showPlan(d *retryFromData, resp *pb.RetryTaskResponse) {
	plan := resp.GetPlan()
	add := func(label string, names []string) {
		if len(names) > 0 {
			d.Effects = append(d.Effects, planRow{label, clean(p.someNames(names))})
		}
	}
	add(p.T["RepeatedSuccesses"], plan.GetRepeated())
	add(p.T["DeletedChildren"], plan.GetDeletedChildren())
	add(p.T["ForgottenFailures"], plan.GetForgottenFailures())
	add(p.T["StayFailed"], slices.Concat(plan.GetKeptFailures(), plan.GetKeptChildren()))
	add(p.T["BlockedChildren"], plan.GetBlockedChildren())
	add(p.T["CleanUpsRun"], plan.GetCleanUps())
	add(p.T["MaybeUndone"], plan.GetMaybeUndone())
	add(p.T["NewKeys"], plan.GetNewKeys())
	d.Incomplete, d.Interrupted = plan.GetIncomplete(), plan.GetInterrupted()
	if ancestors := resp.GetRetriedAncestors(); len(ancestors) > 0 {
		d.Ancestor = ancestors[len(ancestors)-1]
	}
}

// except returns a copy of `names` without the elements that are also in `others`.
func except(names, others []string) []string {
	isOther := map[string]bool{}
	for _, name := range others {
		isOther[name] = true
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return isOther[name] })
}
