package conformance

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var echoInputs = script.Action{Do: "echo_inputs"}

var graphRows = []Row{
	{"graph/inputs", "The worker announces `notes`, and its handler gets the inputs in their order, with results and failures.", may, func(x *scene) {
		s, t := x.worker(script.Worker{}), x.task(echoInputs)
		equal(x, "register.notes", s.register.GetNotes(), true)
		t.Inputs = []*pb.Input{
			{TaskId: "c", State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: []byte("3")},
			{TaskId: "a", State: pb.TaskState_TASK_STATE_FAILED, Failure: soldOut},
			{TaskId: "b", State: pb.TaskState_TASK_STATE_SUCCEEDED},
		}
		s.assign(t)
		equal(x, "the result", string(s.result(t).GetResult()), "c=3,a="+soldOut.GetReason()+",b=")
	}},
	{"graph/inputs-by-reference", "The worker downloads an input. If it is damaged, the answer is BLOB_MISSING with `retry`.", may, func(x *scene) {
		s, tasks := x.worker(script.Worker{}), x.tasks(2, echoInputs)
		url := x.blobStore(func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader([]byte(r.URL.Path[1:])))
		})
		sum := sha256.Sum256([]byte("right"))
		for i, content := range []string{"right", "wrong"} {
			from := &pb.Download{Url: url + "/" + content, Headers: blobSignature, SizeBytes: 5, Sha256: sum[:]}
			tasks[i].Inputs = []*pb.Input{{TaskId: "a", State: pb.TaskState_TASK_STATE_SUCCEEDED, ResultDownload: from}}
		}
		s.assign(tasks...)
		equal(x, "the result", string(s.result(tasks[0]).GetResult()), "a=right")
		equal(x, "retry", s.failed(tasks[1], reason.BlobMissing).GetRetry(), true)
	}},
	{"graph/chain", "A chain is tasks named ID.1, ID.2 and ID, each with `pipe` after the one before.", may, func(x *scene) {
		c := x.graph("chain", 3)
		tasks := x.storeGraph(3)
		equal(x, "the first payload", string(tasks[0].GetPayload())+tasks[0].GetText(), c.Payload)
		for i, want := range []*pb.After{nil, {TaskIds: []string{"g.1"}, Pipe: true}, {TaskIds: []string{"g.2"}, Pipe: true}} {
			x.check(proto.Equal(tasks[i].GetAfter(), want), "task %d has after {%v}; want {%v}", i+1, tasks[i].GetAfter(), want)
		}
		equal(x, "the id", x.done(c, "").Task, "g")
	}},
	{"graph/split-batches", "A join of 2,500 tasks takes several requests. None names a task whose request has no answer yet.", may, func(x *scene) {
		const items = 2500
		c := x.graph("map_join", items)
		ids := x.storeGraph(items + 1)[items].GetAfter().GetTaskIds()
		equal(x, "the number of dependencies", len(ids), items)
		for i, id := range ids {
			equal(x, "a dependency", id, fmt.Sprint("g.", i+1))
		}
		equal(x, "the id", x.done(c, "").Task, "g")
	}},
	{"graph/draining", "Tasks that are refused because their dependency met DRAINING are sent again with it.", may, func(x *scene) {
		c := x.graph("chain", 2)
		next(x, "Enqueue", &x.balancer.enqueues).send(&pb.EnqueueResponse{Results: []*pb.Enqueued{
			{Error: &pb.Error{Code: int32(codes.Unavailable), Reason: string(reason.Draining)}},
			{Error: &pb.Error{
				Code: int32(codes.Unavailable), Reason: string(reason.DependencyNotFound),
				Metadata: map[string]string{"dependency": "g.1", "dependency_reason": string(reason.Draining)},
			}},
		}})
		x.storeGraph(2)
		equal(x, "the id", x.done(c, "").Task, "g")
	}},
}

// graph starts a chain or a join with the ID g.
func (x *scene) graph(op string, steps int) script.Call {
	x.connect()
	return x.call(op, "g", script.Call{Steps: steps})
}

// storeGraph accepts requests until they have had n tasks, the last with the ID g. It takes the
// latest request first, as a balancer may.
func (x *scene) storeGraph(n int) (tasks []*pb.EnqueueTask) {
	stored := map[string]bool{}
	for len(tasks) < n {
		x.until("Enqueue", func() bool { return len(x.balancer.enqueues) > 0 })
		x.observe()
		slices.Reverse(x.balancer.enqueues)
		call, response := next(x, "Enqueue", &x.balancer.enqueues), &pb.EnqueueResponse{}
		x.check(len(call.request.GetTasks()) <= 1000, "a request has %d tasks", len(call.request.GetTasks()))
		for _, t := range call.request.GetTasks() {
			for _, id := range t.GetAfter().GetTaskIds() {
				x.check(stored[id], "%s names %s, which is not stored", t.GetTaskId(), id)
			}
			stored[t.GetTaskId()], tasks = true, append(tasks, t)
			response.Results = append(response.Results, &pb.Enqueued{TaskId: t.GetTaskId(), State: pb.TaskState_TASK_STATE_SCHEDULED})
		}
		call.send(response)
	}
	equal(x, "the last id", tasks[len(tasks)-1].GetTaskId(), "g")
	return tasks
}
