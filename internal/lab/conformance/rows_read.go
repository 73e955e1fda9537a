package conformance

import (
	"fmt"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var readRows = []Row{
	{"output/continues-from-position", "After a cut, DRAINING or SEND_BLOCKED, a reader continues after its last response.", must, func(x *scene) {
		c := x.output(script.Call{After: "1:2", Kinds: []string{"data"}, Follow: true})
		r := x.outputRead(c, "1:2")
		r.send(&pb.ReadOutputResponse{Position: "1:4", Items: []*pb.OutputItem{dataItem(1, 3), dataItem(1, 4)}})
		x.until("two items", func() bool { return len(x.driver.items) == 2 })
		x.cut()
		r = x.outputRead(c, "1:4")
		r.send(&pb.ReadOutputResponse{Position: "1:9"}) // after items of other kinds
		r.end(x.refusal(codes.Unavailable, reason.Draining))
		x.outputRead(c, "1:9").end(x.refusal(codes.Aborted, reason.SendBlocked))
		x.outputRead(c, "1:9").finish(&pb.ReadOutputResponse{Position: "1:10", Items: []*pb.OutputItem{dataItem(1, 10)}})
		x.wantItems(c, dataEvent("1:3"), dataEvent("1:4"), dataEvent("1:10"))
	}},
	{"output/restarted-and-skipped", "A reader gets each kind of item, and learns of missing items and of a new attempt.", must, func(x *scene) {
		c := x.output(script.Call{})
		r := x.outputRead(c, "")
		r.send(&pb.ReadOutputResponse{Position: "1:9", Skipped: 7, Items: []*pb.OutputItem{
			{Attempt: 1, Number: 8, Content: &pb.OutputItem_Log{Log: "señal ✓"}},
			{Attempt: 1, Number: 9, Content: &pb.OutputItem_Progress{Progress: &pb.TaskProgress{Percent: 12.5, Message: "resizing"}}},
		}})
		r.send(&pb.ReadOutputResponse{Position: "2:2", Restarted: true, Items: []*pb.OutputItem{dataItem(2, 1), dataItem(2, 2)}})
		r.end(nil) // the task still runs
		restarted := dataEvent("2:1")
		restarted.Restarted = true
		x.wantItems(c, script.Event{Position: "1:8", Kind: "log", Text: "señal ✓", Skipped: 7},
			script.Event{Position: "1:9", Kind: "progress", Text: "resizing", N: 12.5}, restarted, dataEvent("2:2"))
	}},
}

// outputRead is a call of ReadOutput.
type outputRead struct {
	responder[pb.ReadOutputResponse]
	request *pb.ReadOutputRequest
}

func (s services) ReadOutput(q *pb.ReadOutputRequest, call pb.TaskService_ReadOutputServer) error {
	x, ctx := s.x, call.Context()
	r := &outputRead{responder[pb.ReadOutputResponse]{x, authorizationOf(ctx), make(chan reply[pb.ReadOutputResponse], queued)}, q}
	x.post(func() {
		x.note("sdk", q)
		x.balancer.reads = append(x.balancer.reads, r)
	})
	return r.relay(ctx, call.Send)
}

// output starts a client that reads the output of the task a.
func (x *scene) output(c script.Call) script.Call {
	x.connect()
	return x.call("output", "a", c)
}

// outputRead waits for the next stream of a call, checks its request, and confirms it.
func (x *scene) outputRead(c script.Call, after string) *outputRead {
	r := next(x, "ReadOutput", &x.balancer.reads)
	q := r.request
	x.check(q.GetTaskId() == "a" && q.GetAfter() == after && q.GetFollow() == c.Follow && len(q.GetKinds()) == len(c.Kinds),
		"got {%v}; want the task a, after %q, follow %v and the kinds %v", q, after, c.Follow, c.Kinds)
	r.send(&pb.ReadOutputResponse{Position: after})
	return r
}

// finish sends the last items, and then the task's outcome.
func (r *outputRead) finish(last *pb.ReadOutputResponse) {
	r.send(last)
	r.send(&pb.ReadOutputResponse{Position: last.GetPosition(), Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_SUCCEEDED}})
	r.end(nil)
}

// dataItem returns an item whose data is its position.
func dataItem(attempt int32, number uint64) *pb.OutputItem {
	return &pb.OutputItem{Attempt: attempt, Number: number, Content: &pb.OutputItem_Data{Data: fmt.Appendf(nil, "%d:%d", attempt, number)}}
}

func dataEvent(position string) script.Event {
	return script.Event{Position: position, Kind: "data", Text: position}
}

// wantItems waits for the end of a call, which must have yielded these items.
func (x *scene) wantItems(c script.Call, want ...script.Event) {
	x.done(c, "")
	equal(x, "the number of items", len(x.driver.items), len(want))
	for i, e := range want {
		e.Ev, e.Call = "item", c.Number
		equal(x, "the item", x.driver.items[i], e)
	}
}
