package convert_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/convert"
)

func TestTask_EveryFieldSet_FillsTheMessages(t *testing.T) {
	var task convert.Task
	var durable convert.Durable[client.Backoff, client.Callback, client.After]
	testkit.Fill(t, &task)
	testkit.Fill(t, &durable)
	stream, enqueue := &pb.StreamTask{}, &pb.EnqueueTask{}
	task.Stream(stream)
	durable.Enqueue(enqueue)
	for _, m := range []proto.Message{stream, task.Submit(), enqueue} {
		// The SDK sets these itself, or never.
		unset := testkit.UnsetFields(m, "number", "method_call", "text", "payload_ref", "download_result", "fresh_id", "age")
		if unset != nil {
			t.Errorf("%T lacks %v", m, unset)
		}
	}
}

func TestStream_UsedMessage_KeepsOnlyTheNumber(t *testing.T) {
	used := &pb.StreamTask{}
	testkit.FillMessage(used, func(path string) bool { return path != "text" })
	want := &pb.StreamTask{Number: used.GetNumber()}
	if new(convert.Task).Stream(used); !proto.Equal(used, want) {
		t.Errorf("got %v, want %v", used, want)
	}
}
