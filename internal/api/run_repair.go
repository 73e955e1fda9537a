package api

import (
	"context"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/explain"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/feature"
)

func (s *Tasks) checkDropSignal(opt dispatch.RetryOptions) error {
	switch {
	case !opt.DropSignal:
		return nil
	case opt.From == "":
		return Invalid("from_name", "is missing beside drop_signal; name the receive that has taken the signal")
	}
	return s.needFeature(feature.DropSignal)
}

// describeRetry says in resp what a retry from a name, which may be empty, keeps and repeats. Call it before the retry,
// after which the handler saves more.
func (s *Tasks) describeRetry(ctx context.Context, resp *pb.RetryTaskResponse, id, from string) error {
	r, err := seen(ctx, s.backend, id)
	if err != nil || !task.RetryableStates.Has(r.State) {
		return err
	}
	saves, failedSteps, err := explain.ReadSteps(ctx, s.backend, r)
	if err != nil {
		return err
	}
	resp.KeptChildren = saves.KeptChildren(from)
	if from != "" {
		resp.MaybeUndone, resp.NewKeys = saves.MaybeUndone(from), r.NewKeys(saves, failedSteps, from)
	}
	return nil
}
