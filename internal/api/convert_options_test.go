package api_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestGetTask_Options_AreThoseThatWereEnqueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
		minutes := func(n time.Duration) *durationpb.Duration { return durationpb.New(n * time.Minute) }
		// These are no options, or other forms of those below.
		covered := map[protoreflect.Name]bool{
			"task_id": true, "fresh_id": true, "payload": true, "text": true, "payload_ref": true, "metadata": true,
			"expire_time": true, "age": true,
		}
		for i, want := range []*pb.EnqueueTask{
			{},
			{
				Key: "acme", Delay: minutes(1), AttemptTimeout: minutes(2), TimeToLive: minutes(3),
				Retention: minutes(4), FailedRetention: minutes(5), Unique: "u", UniqueUntilStart: true,
				Backoff:  &pb.Backoff{Initial: minutes(6), Multiplier: 3, Maximum: minutes(7), Jitter: 0.5},
				OnFinish: &pb.Callback{Function: "g", Metadata: map[string]string{"a": "b"}},
			},
			{RunAt: timestamppb.New(time.Now().Add(time.Hour))},
			{Manual: true, After: &pb.After{TaskIds: []string{"t0", "t1"}, Always: true}},
		} {
			want.Function, want.Priority, want.MaxAttempts = "f", 2, 9
			sent := proto.CloneOf(want)
			sent.TaskId, sent.Payload = fmt.Sprint("t", i), []byte("x")
			stored, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{sent}})
			if err != nil || stored.GetResults()[0].GetError() != nil {
				t.Fatal(stored, err)
			}
			got, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: sent.GetTaskId(), Options: true})
			if err != nil || !proto.Equal(got.GetOptions(), want) {
				t.Errorf("got %v and %v, want %v", got.GetOptions(), err, want)
			}
			for field := range want.ProtoReflect().Range {
				covered[field.Name()] = true
			}
		}
		fields := new(pb.EnqueueTask).ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			if name := fields.Get(i).Name(); !covered[name] {
				t.Errorf("no task has the option %s: add it to optionsToWire, and to a task above", name)
			}
		}
	})
}
