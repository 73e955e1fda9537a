package server

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// handler plays the handler of the task "t" of a scene on the wire, as an SDK would.
type handler struct {
	*outputScene
	number uint32
	pages  int // how many it has asked for
}

func (h *handler) tasks() pb.TaskServiceClient { return pb.NewTaskServiceClient(h.door.conn) }

// ask sends one save, and returns its answer.
func (h *handler) ask(save *pb.Save) (saved *pb.Saved) {
	h.Helper()
	h.number++
	save.Token, save.Number = h.w.Task.GetToken(), h.number
	h.w.Frame(&pb.WorkRequest{Saves: []*pb.Save{save}})
	h.w.Await("the answer to a save", func(f *pb.WorkResponse) bool {
		for _, saved = range f.GetSaved() {
			return true
		}
		return false
	})
	return saved
}

// complete adds the further pages of an answer to it.
func (h *handler) complete(saved *pb.Saved) *pb.Saved {
	h.Helper()
	for len(saved.NextPage) > 0 {
		page := h.ask(&pb.Save{Page: saved.NextPage})
		if page.Error != nil {
			h.Fatalf("a page is refused: %v", page.Error)
		}
		h.pages++
		saved.NextPage = nil
		proto.Merge(saved, page)
	}
	return saved
}

// must is ask for a save that succeeds.
func (h *handler) must(save *pb.Save) *pb.Saved {
	h.Helper()
	saved := h.complete(h.ask(save))
	refusal := saved.Error
	for _, child := range saved.Children {
		if child.Error != nil {
			refusal = child.Error
		}
	}
	if refusal != nil {
		h.Fatalf("a save is refused: %v", refusal)
	}
	return saved
}

func (h *handler) step(name string, value []byte) {
	h.Helper()
	h.must(&pb.Save{Steps: []*pb.Step{{Name: name, Value: value}}})
}

// start returns the ID of the child.
func (h *handler) start(child *pb.Child) string {
	h.Helper()
	return h.must(&pb.Save{Children: []*pb.Child{child}}).Children[0].TaskId
}

// receive returns the values that it has taken between commas, or "-" if nothing was saved.
func (h *handler) receive(r *pb.Receive) string {
	h.Helper()
	saved := h.must(&pb.Save{Receive: r})
	if len(saved.Steps) == 0 {
		return "-"
	}
	var values []string
	for _, s := range saved.Signals {
		values = append(values, string(s.Value))
	}
	return strings.Join(values, ",")
}

// suspend ends the attempt, and returns once the task is no longer running it.
func (h *handler) suspend(waits ...*pb.Suspend) {
	h.Helper()
	a := h.w.Task
	h.w.Frame(&pb.WorkRequest{TaskResults: []*pb.TaskResult{{
		TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token,
		Failure: &pb.Failure{Reason: "CANCELLED", Retry: true}, Suspend: waits,
	}}})
	testkit.Eventually(h.T, "the attempt has ended", func() bool {
		return h.get("t").Attempts[a.Attempt-1].EndTime != nil
	})
}

// resume waits for the next assignment, and returns all that it has of the task's saves.
func (h *handler) resume() *pb.Saved {
	h.Helper()
	h.w.AwaitTask()
	h.number = 0
	a := h.w.Task
	return h.complete(&pb.Saved{Steps: a.Steps, Inputs: a.Inputs, Signals: a.Signals, NextPage: a.NextPage})
}

// fail ends the task for good.
func (h *handler) fail(step string) {
	h.Helper()
	h.w.Finish(0, &pb.Failure{Reason: "DECLINED", Step: step})
	h.awaitEnd("t")
}

func (h *handler) get(id string) *pb.Task {
	h.Helper()
	resp, err := h.tasks().GetTask(h.Context(), &pb.GetTaskRequest{TaskId: id, Steps: true, View: pb.TaskView_TASK_VIEW_BASIC})
	if err != nil {
		h.Fatal(err)
	}
	return resp.Task
}

func (h *handler) awaitEnd(id string) *pb.Task {
	h.Helper()
	resp, err := h.tasks().WaitTask(h.Context(), &pb.WaitTaskRequest{TaskId: id})
	if err != nil || !resp.Done {
		h.Fatalf("task %s has not ended: %v, %v", id, resp, err)
	}
	return resp.Task
}

func (h *handler) trySend(name, id, value string) (*pb.SendSignalResponse, error) {
	req := &pb.SendSignalRequest{TaskId: "t", Name: name, SignalId: id, Value: []byte(value)}
	return h.tasks().SendSignal(h.Context(), req)
}

func (h *handler) send(name string, values ...string) {
	h.Helper()
	for _, value := range values {
		if _, err := h.trySend(name, "", value); err != nil {
			h.Fatal(err)
		}
	}
}

// retry asks the holder, since a task stays at the balancer that retries it.
func (h *handler) retry(from string) error {
	_, err := pb.NewTaskServiceClient(h.holder.conn).RetryTask(h.Context(), &pb.RetryTaskRequest{TaskId: "t", FromName: from})
	return err
}

func (h *handler) want(got any, want string) {
	h.Helper()
	if text := fmt.Sprint(got); text != want {
		h.Fatalf("got %.300s; want %s", text, want)
	}
}

// wantRefusal checks the reason of a call's error, and a part of its message.
func (h *handler) wantRefusal(err error, reason, part string) {
	h.Helper()
	if s := status.Convert(err); !strings.Contains(fmt.Sprint(s.Details()), `"`+reason+`"`) || !strings.Contains(s.Message(), part) {
		h.Fatalf("got %v, %v; want %s with %q", err, s.Details(), reason, part)
	}
}

// taken lists signals as NAME=VALUE, with the name of their receive.
func taken(signals []*pb.Signal) (list []string) {
	for _, s := range signals {
		list = append(list, s.TakenBy+"="+string(s.Value))
	}
	return list
}

func sleepFor(name string, d time.Duration) *pb.Suspend {
	return &pb.Suspend{SleepName: name, SleepMs: d.Milliseconds()}
}
