package conformance

import (
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var outboxRows = []Row{
	{"outbox/options", "The options of a row for the outbox are the JSON form of EnqueueTask, with the id and without function and payload.", may, func(x *scene) {
		x.connect()
		metadata := map[string]string{"room": `"ñ"`}
		c := x.call("outbox_row", "a", script.Call{Metadata: metadata, DelayMs: 1500, Priority: 2, MaxAttempts: 4})
		got, want := &pb.EnqueueTask{}, &pb.EnqueueTask{TaskId: "a", Metadata: metadata, Delay: durationpb.New(1500 * time.Millisecond), Priority: 2, MaxAttempts: 4}
		x.ok(protojson.Unmarshal([]byte(x.done(c, "").Result), got))
		x.check(proto.Equal(got, want), "the options are {%v}; want {%v}", got, want)
	}},
}
