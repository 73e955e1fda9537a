package client

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
)

// pagedReasons is a connection that answers ListFailureReasons by the token of the page.
type pagedReasons struct {
	grpc.ClientConnInterface
	pages map[string]*pb.ListFailureReasonsResponse
}

func (p pagedReasons) Invoke(_ context.Context, _ string, args, reply any, _ ...grpc.CallOption) error {
	if info, ok := reply.(*pb.GetServerInfoResponse); ok {
		info.Features = announced
	}
	if req, ok := args.(*pb.ListFailureReasonsRequest); ok && req.GetFilter().GetFunction() == "f" {
		resp, _ := reply.(proto.Message)
		proto.Merge(resp, p.pages[req.GetPageToken()])
	}
	return nil
}

func TestFailureReasons_SeveralPages_AreAddedUp(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0).UTC() }
	part := func(why string, tasks, second int64, id string) *pb.FailureReason {
		return &pb.FailureReason{Function: "f", Reason: why, Tasks: tasks, LastTime: timestamppb.New(at(second)), LastTaskId: id, LastMessage: "of " + id}
	}
	c := New(pagedReasons{pages: map[string]*pb.ListFailureReasonsResponse{
		"":     {Reasons: []*pb.FailureReason{part("A", 5, 20, "a2"), part("B", 4, 10, "b1")}, OtherTasks: 1, NextPageToken: "next"},
		"next": {Reasons: []*pb.FailureReason{part("B", 3, 30, "b2"), part("A", 1, 5, "a1")}, OtherTasks: 2},
	}})
	defer c.Close()
	want := []FailureGroup{{"f", "B", 7, at(30), "b2", "of b2", ""}, {"f", "A", 6, at(20), "a2", "of a2", ""}}
	if got, others, err := c.FailureReasons(t.Context(), Filter{Function: "f"}); err != nil || others != 3 || !slices.Equal(got, want) {
		t.Errorf("%v and %d others, %v; want %v and 3", got, others, err, want)
	}
}
