package client

import pb "reparto/gen/reparto/v1"

// RetryPlan describes what a retry of a workflow will do, provided that the handler takes the same path as before. The
// plan's lists have the names of steps and child tasks. A step inside a child has the child's name in front, as in
// "item > charge".
type RetryPlan struct {
	// Repeated names the steps and children that the retry will run again, although they have already succeeded.
	Repeated []string `json:"repeated,omitempty"`
	// NewKeys names the steps and children that have run, with or without success, and get new idempotency keys.
	NewKeys []string `json:"new_keys,omitempty"`
	// ForgottenFailures names the failed steps and children that run again, although the handler had caught their
	// failures and continued.
	ForgottenFailures []string `json:"forgotten_failures,omitempty"`
	// MaybeUndone names the steps and children that the retry skips as done, although a clean-up (a compensating task,
	// such as a refund) may have undone them.
	MaybeUndone []string `json:"maybe_undone,omitempty"`
	// KeptFailures names the failed steps that the retry will not run again, so they stay failed. KeptChildren names
	// the child tasks that stay failed.
	KeptFailures []string `json:"kept_failures,omitempty"`
	KeptChildren []string `json:"kept_children,omitempty"`
	// BlockedChildren names the child tasks that this retry can't resume, because their clean-ups (compensating tasks)
	// may have undone some of their steps. Retry each of these children separately, and choose the step to resume at
	// with RetryOptions.From.
	BlockedChildren []string `json:"blocked_children,omitempty"`
	// DeletedChildren names the unsuccessful child tasks whose records have been deleted. The retry creates these
	// children again, so they repeat all their steps.
	DeletedChildren []string `json:"deleted_children,omitempty"`
	// Interrupted means that a cancellation, a time limit or a crash may have stopped a step midway. The retry gives
	// that step a new idempotency key. The step is missing from NewKeys, because the balancer does not know its name.
	Interrupted bool `json:"interrupted,omitempty"`
	// Incomplete means that the retry may do more than these lists say, for example because steps ran in parallel or
	// inside each other.
	Incomplete bool `json:"incomplete,omitempty"`
	// Advice is text for an operator, and is set only for a plain retry (one without a chosen step to resume at). If
	// that retry would leave steps or children failed, Advice has the commands that get the task past those failures.
	Advice []string `json:"advice,omitempty"`
	// CleanUps names the clean-ups (compensating tasks) that were started. Each may have undone any step of the task
	// that registered it, even a step from before the registration.
	CleanUps []string `json:"clean_ups,omitempty"`
}

func planOf(p *pb.RetryPlan) *RetryPlan {
	if p == nil {
		return nil
	}
	return &RetryPlan{
		Repeated: p.GetRepeated(), NewKeys: p.GetNewKeys(),
		ForgottenFailures: p.GetForgottenFailures(), MaybeUndone: p.GetMaybeUndone(),
		KeptFailures: p.GetKeptFailures(), KeptChildren: p.GetKeptChildren(),
		BlockedChildren: p.GetBlockedChildren(), DeletedChildren: p.GetDeletedChildren(),
		Interrupted: p.GetInterrupted(), Incomplete: p.GetIncomplete(), Advice: p.GetAdvice(),
		CleanUps: p.GetCleanUps(),
	}
}
