package client

import (
	"context"

	pb "reparto/gen/reparto/v1"
)

// RetryOptions are options of RetryTaskWith.
type RetryOptions struct {
	// Dependents also retries the tasks that are cancelled because of this one, directly or through
	// others. The task itself may then have been retried before.
	Dependents bool
	// From is the name of a step, sleep, receive or child of the task. The task forgets it and all that it has
	// saved after it, so its handler repeats these. An unknown name gets STEP_NOT_FOUND. A task with clean-ups
	// can only be retried in this way, once they have ended; otherwise it gets CLEAN_UP_BEGUN. The name ":end"
	// forgets nothing.
	From string
	// DropSignal deletes the signal that the receive From has taken, such as a malformed one. That takes the next.
	DropSignal bool
	// Repeat selects failed steps and children that run again, although the handler has dealt with their errors.
	// With nil, those that are FailedStep.Kept give it the same errors again.
	Repeat *Repeat
	// DryRun changes nothing. The call returns the task as it is with TaskInfo.Plan, or the refusal of the retry.
	DryRun bool
}

// Dependents counts the tasks that were cancelled with DEPENDENCY_FAILED because of retried ones.
type Dependents struct {
	Retried int64 `json:"retried"`
	// Left is how many stay cancelled. If Incomplete is set, there may be more.
	Left       int64 `json:"left"`
	Incomplete bool  `json:"incomplete,omitzero"`
	// ContinueIDs names tasks whose retry with RetryOptions.Dependents continues with those that are
	// left, or says why it can't. Each call to the balancer adds up to 10,000.
	ContinueIDs []string `json:"continue_task_ids,omitempty"`
}

// RetryTaskWith is RetryTask with options. It also counts the task's dependents; nil if none was cancelled.
func (c *Client) RetryTaskWith(ctx context.Context, id string, o RetryOptions) (TaskInfo, *Dependents, error) {
	req := &pb.RetryTaskRequest{TaskId: id, IncludeDependents: o.Dependents, FromName: o.From, DropSignal: o.DropSignal}
	if o.Repeat != nil {
		req.RepeatFailed, req.RepeatSteps = o.Repeat.All, o.Repeat.Steps
	}
	resp, err := c.sendRetry(ctx, req, o)
	info := infoOf(resp.GetTask())
	info.Plan = planOf(resp.GetPlan())
	info.MaybeUndone = resp.GetMaybeUndone()
	info.NewKeys, info.KeptChildren = resp.GetNewKeys(), resp.GetKeptChildren()
	info.RetriedAncestors = resp.GetRetriedAncestors()
	return info, addDependents(nil, resp.GetDependents()), err
}

// sendRetry uses RepairTask only for a dry run.
func (c *Client) sendRetry(ctx context.Context, q *pb.RetryTaskRequest, o RetryOptions) (*pb.RetryTaskResponse, error) {
	if !o.DryRun {
		return callWithRetry(ctx, c, q.GetTaskId(), c.tasks.RetryTask, q)
	}
	repair := &pb.RepairTaskRequest{Retry: q, DryRun: true}
	resp, err := callWithRetry(ctx, c, q.GetTaskId(), c.tasks.RepairTask, repair)
	return resp.GetRetry(), err
}

// addDependents adds the counts of a response to sum, which may be nil.
func addDependents(sum *Dependents, more *pb.RetriedDependents) *Dependents {
	if more == nil {
		return sum
	}
	if sum == nil {
		sum = &Dependents{}
	}
	sum.Retried, sum.Left = sum.Retried+more.GetRetried(), sum.Left+more.GetLeft()
	sum.Incomplete, sum.ContinueIDs = sum.Incomplete || more.GetIncomplete(), append(sum.ContinueIDs, more.GetContinueTaskIds()...)
	return sum
}
