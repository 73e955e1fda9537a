package client

import (
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// An older balancer would ignore the key, and so cancel or delete the tasks of all keys.
func TestNeeds_OrderKeyAndFailedRetention_AreFeatures(t *testing.T) {
	key, kept := &pb.TaskFilter{Key: "k"}, &pb.EnqueueTask{FailedRetention: durationpb.New(1)}
	for request, want := range map[any]feature.Set{
		&pb.ListTasksRequest{Order: pb.TaskOrder_TASK_ORDER_ID}:        0,
		&pb.ListTasksRequest{Order: pb.TaskOrder_TASK_ORDER_ENQUEUED}:  feature.TaskOrder,
		&pb.ListTasksRequest{Order: pb.TaskOrder_TASK_ORDER_FINISHED}:  feature.TaskOrder,
		&pb.ListTasksRequest{Filter: key}:                              feature.KeyFilter,
		&pb.CancelTasksRequest{Filter: key}:                            feature.KeyFilter,
		&pb.DeleteTasksRequest{Filter: &pb.TaskFilter{ErrorType: "-"}}: feature.ErrorTypes,
		&pb.RetryTasksRequest{Filter: key}:                             feature.KeyFilter,
		&pb.DeleteTasksRequest{Filter: key}:                            feature.KeyFilter,
		&pb.RunTaskRequest{Task: kept}:                                 feature.FailedRetention,
		&pb.PutScheduleRequest{Schedule: &pb.Schedule{Task: kept}}:     feature.FailedRetention,
	} {
		if got := needs(request) &^ feature.Unannounced; got != want {
			t.Errorf("%T %[1]v needs %v, want %v", request, got.Names(), want.Names())
		}
	}
}
