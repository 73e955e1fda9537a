package client

import pb "reparto/gen/reparto/v1"

// RetryPlan is what a retry does, if the handler comes to the same calls again. A name inside a child follows that of
// the child, as in "item > charge".
type RetryPlan struct {
	// Repeated names the steps and children that have succeeded, and run again.
	Repeated []string `json:"repeated,omitempty"`
	// NewKeys names those that have run, with or without success, and get new idempotency keys.
	NewKeys []string `json:"new_keys,omitempty"`
	// ForgottenFailures names those that run again, although the handler has gone on after their failures.
	ForgottenFailures []string `json:"forgotten_failures,omitempty"`
	// MaybeUndone names those that count as done, although a clean-up may have undone them.
	MaybeUndone []string `json:"maybe_undone,omitempty"`
	// KeptFailures names the steps that stay failed, and KeptChildren the children.
	KeptFailures []string `json:"kept_failures,omitempty"`
	KeptChildren []string `json:"kept_children,omitempty"`
	// BlockedChildren can't continue, because they have clean-ups. Each needs a retry with RetryOptions.From.
	BlockedChildren []string `json:"blocked_children,omitempty"`
	// DeletedChildren were deleted without success. They start anew, and repeat all their steps.
	DeletedChildren []string `json:"deleted_children,omitempty"`
	// Interrupted says that a cancellation, a time limit or a crash may have cut off a step, which gets a new key too.
	Interrupted bool `json:"interrupted,omitempty"`
	// Incomplete says that the retry may do more than the lists say, as after parallel or nested steps.
	Incomplete bool `json:"incomplete,omitempty"`
	// Advice is for people. It has the commands that get past the failures which a plain retry keeps.
	Advice []string `json:"advice,omitempty"`
	// CleanUps names those that have run. Each may have undone any step of its task, also one that came before it.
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
