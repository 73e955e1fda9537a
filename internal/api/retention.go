package api

import (
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/wire/feature"
)

// mayKeepFailed refuses a retention for failed tasks while another balancer could not read such a task.
func (s *shared) mayKeepFailed(t *pb.EnqueueTask) error {
	if t.GetFailedRetention().AsDuration() == 0 || s.features()&feature.FailedRetention != 0 {
		return nil
	}
	return NewRefusal(codes.Unimplemented, reason.FeatureMissing,
		"another balancer on this store is too old for failed_retention: update it, or use the balancer's --failed-retention")
}

// readableByAll changes the task of a tick, which has no caller to refuse, so that an older balancer can
// read it. The task is then kept for the longer of its retentions.
func (s *shared) readableByAll(t *task.Task) {
	if t.Durable.FailedRetention != 0 && s.features()&feature.FailedRetention == 0 {
		d := *t.Durable
		d.Retention, d.FailedRetention = max(d.Retention, d.FailedRetention), 0
		t.Durable = &d
	}
}
