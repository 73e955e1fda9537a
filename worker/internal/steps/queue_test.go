package steps

import (
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
	"reparto/worker/internal/output"
)

func TestQueue_NextBalancerLacksAFeature_RefusesOnlyItsSaves(t *testing.T) {
	for _, c := range []struct {
		save    *pb.Save
		refused bool
	}{
		{&pb.Save{Children: []*pb.Child{{Name: "a", OnAbort: true}}}, true},
		{&pb.Save{Receive: &pb.Receive{Name: "a"}}, true},
		{&pb.Save{Wait: &pb.Suspend{Signal: "message"}}, true},
		{&pb.Save{Children: []*pb.Child{{Name: "a", OmitResult: true}}}, false},
		{&pb.Save{Children: []*pb.Child{{Name: "a", Task: &pb.EnqueueTask{Unique: "v"}}}}, true},
	} {
		var q Queue
		answers := q.Add(c.save, nil)
		for _, features := range []feature.Set{feature.All, feature.OmitResult} {
			q.Rewind(true, features)
			frame := output.Frame{WorkRequest: &pb.WorkRequest{}, Limit: 1 << 20}
			q.Take(&frame, 1<<20)
			refused := c.refused && features != feature.All
			if sent := len(frame.GetSaves()) == 1; sent == refused || refused != (len(answers) == 1) {
				t.Errorf("{%v} with %v: the frame is {%v}", c.save, features.Names(), frame.WorkRequest)
			}
		}
	}
}
