package conformance

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// watch is a call of WatchTasks.
type watch struct {
	responder[pb.WatchTasksResponse]
	ids  []string
	over bool // the SDK has ended the call
}

func (s services) WatchTasks(q *pb.WatchTasksRequest, call pb.TaskService_WatchTasksServer) error {
	x, ctx := s.x, call.Context()
	if !x.balancer.hasWatches {
		return status.Error(codes.Unimplemented, "unknown method WatchTasks for service reparto.v1.TaskService")
	}
	w := &watch{responder: responder[pb.WatchTasksResponse]{x, authorizationOf(ctx), make(chan reply[pb.WatchTasksResponse], queued)}, ids: q.TaskIds}
	x.post(func() {
		x.note("sdk", q)
		x.balancer.watches = append(x.balancer.watches, w)
	})
	defer x.post(func() { w.over = true })
	return w.relay(ctx, call.Send)
}

// report sends the state of a task, if the watch is open and names it.
func (w *watch) report(t *pb.Task) {
	if !w.over && slices.Contains(w.ids, t.TaskId) {
		w.send(&pb.WatchTasksResponse{Seq: 1, Task: t})
	}
}
