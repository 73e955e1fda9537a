package entries

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	linkpb "reparto/gen/reparto/link/v1"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob"
	"reparto/internal/core/task"
)

func pairs(n int) map[string]string {
	m := map[string]string{}
	for i := range n {
		m[fmt.Sprint(i)] = `",[{\`
	}
	return m
}

func times[T any](n int, v T) []T { return slices.Repeat([]T{v}, n) }

func largestBatch() *pb.EnqueueRequest {
	return &pb.EnqueueRequest{Tasks: times(1000, &pb.EnqueueTask{
		Metadata: pairs(task.MaxMetadataItems), OnFinish: &pb.Callback{Metadata: pairs(task.MaxCallbackItems)},
	})}
}

func TestCheck_Messages_AreRefusedByTheirField(t *testing.T) {
	for i, c := range []struct {
		m    proto.Message
		want string // empty: accepted
	}{
		{largestBatch(), ""},
		{&pb.WorkRequest{Register: &pb.Register{Running: times(2*task.MaxSlots, &pb.RunningTask{Token: 1})}}, ""},
		{&pb.WorkRequest{Progress: times(task.MaxSlots, &pb.Progress{Token: 1})}, ""},
		{&pb.SubmitStreamRequest{CancelNumbers: times(1<<20, uint64(1000))}, ""},
		{&pb.PrepareUploadRequest{PartSha256: times(blob.MaxSize/blob.PartSize, make([]byte, 32))}, ""},
		{&pb.SubmitRequest{Payload: bytes.Repeat([]byte{5<<3 | 2, 0}, 1<<18)}, ""}, // it looks like metadata
		{&linkpb.Message{Running: &linkpb.Running{Tasks: times(200_000, &linkpb.RunningTask{Token: 1, Offer: 1})}}, ""},

		{&pb.EnqueueRequest{Tasks: times(maxInList+1, &pb.EnqueueTask{})}, "tasks"},
		{&pb.EnqueueRequest{Tasks: times(1000, &pb.EnqueueTask{OnFinish: &pb.Callback{Metadata: pairs(132)}})}, "metadata"},
		{&pb.SubmitStreamRequest{CancelNumbers: make([]uint64, 1<<20+1)}, "cancel_numbers"},
		{&linkpb.Message{Assign: &linkpb.Assign{Acked: make([]uint64, 1<<20+1)}}, "acked"},
		{&linkpb.Message{Running: &linkpb.Running{Tasks: times(10_000, &linkpb.RunningTask{})}}, "tasks"},
	} {
		encoded, err := proto.Marshal(c.m)
		if err != nil {
			t.Fatal(err)
		}
		if err = Check(c.m.ProtoReflect().Descriptor(), encoded); fieldOf(err) != c.want {
			t.Errorf("%d, %T: %v, want an error about %q", i, c.m, err, c.want)
		}
	}
}

func fieldOf(err error) string {
	if e, ok := errors.AsType[*TooManyError](err); ok {
		return e.Field
	}
	return ""
}

// A decoder merges the occurrences of a single message, and so joins their lists.
func TestCheck_RepeatedSingleMessage_CountsAllOccurrences(t *testing.T) {
	one, _ := proto.Marshal(&pb.WorkRequest{Register: &pb.Register{Functions: []string{"f"}}})
	if err := Check(new(pb.WorkRequest).ProtoReflect().Descriptor(), bytes.Repeat(one, maxInList+1)); fieldOf(err) != "functions" {
		t.Error(err)
	}
}

func TestLongLists_EachName_IsAList(t *testing.T) {
	for name := range longLists {
		d, _ := protoregistry.GlobalFiles.FindDescriptorByName(name)
		if f, ok := d.(protoreflect.FieldDescriptor); !ok || !f.IsList() {
			t.Errorf("%s is no list", name)
		}
	}
}

func TestCheckJSON_Texts_AreRefusedByTheirField(t *testing.T) {
	batch, err := protojson.Marshal(largestBatch())
	if err != nil {
		t.Fatal(err)
	}
	commas := strings.Repeat(",", maxMembers)
	for i, c := range []struct{ text, want string }{
		{string(batch), ""},
		{`{"text": "\"[` + commas + `"}`, ""},
		{`{"text": "` + commas + `\`, ""},
		{strings.Repeat("]", 1<<13), ""},
		{`{"text": "\\", "tasks": [` + strings.Repeat("{},", maxElements) + `{}]}`, "tasks"},
		{`{"tasks": [{"key": "k", "metadata": {` + strings.Repeat(`"a":"",`, maxMembers) + `}}]}`, "metadata"},
		{`[` + commas, "body"},
	} {
		if err := CheckJSON([]byte(c.text)); fieldOf(err) != c.want {
			t.Errorf("%d: %v, want an error about %q", i, err, c.want)
		}
	}
}
