//go:build unix

package memory

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/host/heap"
	"reparto/internal/test/testkit"
)

// repeat calls create until it fails, at most n times.
func repeat(n int, create func(i int) error) (err error) {
	for i := 0; i < n && err == nil; i++ {
		err = create(i)
	}
	return err
}

// enqueue returns the first refusal.
func (b *balancer) enqueue(tasks ...*pb.EnqueueTask) error {
	resp, err := b.tasks.Enqueue(b.ctx, &pb.EnqueueRequest{Tasks: tasks})
	for _, r := range resp.GetResults() {
		if r.GetError() != nil {
			return errors.New(r.GetError().GetMessage())
		}
	}
	return err
}

// enqueueUpTo enqueues tasks until one is refused.
func (b *balancer) enqueueUpTo(n int, task func(i int) *pb.EnqueueTask) error {
	batch := make([]*pb.EnqueueTask, 100)
	return repeat(n/len(batch), func(i int) error {
		for j := range batch {
			batch[j] = task(i*len(batch) + j)
		}
		return b.enqueue(batch...)
	})
}

// inOrder gives function f a strict order, so that the first task of each key stays in memory.
func (b *balancer) inOrder() {
	limits := &pb.FunctionLimits{KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT}
	_, err := pb.NewAdminServiceClient(b.conn).SetFunctionLimits(b.ctx, &pb.SetFunctionLimitsRequest{Function: "f", Limits: limits})
	b.must(err)
}

func name(i int) string { return fmt.Sprintf("%0100d", i) }

func (b *balancer) keys() error {
	b.inOrder()
	return b.enqueueUpTo(50_000, func(i int) *pb.EnqueueTask { return &pb.EnqueueTask{Function: "f", Key: name(i)} })
}

// functions enqueues one task for each. The headroom is for just these, so the bystander needs some to end.
func (b *balancer) functions() error {
	err := b.enqueueUpTo(50_000, func(i int) *pb.EnqueueTask { return &pb.EnqueueTask{Function: "f" + name(i), TaskId: name(i)} })
	b.must(repeat(50, func(i int) error {
		_, err := b.tasks.CancelTask(b.ctx, &pb.CancelTaskRequest{TaskId: name(i)})
		return err
	}))
	return err
}

var largeMetadata = map[string]string{"m": strings.Repeat("x", 15_000)}

func (b *balancer) metadata() error {
	return b.enqueueUpTo(3000, func(int) *pb.EnqueueTask { return &pb.EnqueueTask{Function: "f", Metadata: largeMetadata} })
}

func (b *balancer) callbacks() error {
	b.must(b.enqueue(&pb.EnqueueTask{Function: "root", TaskId: "root"}))
	callback := &pb.Callback{Function: "g", Metadata: map[string]string{"m": strings.Repeat("x", 4000)}}
	return b.enqueueUpTo(20_000, func(int) *pb.EnqueueTask {
		return &pb.EnqueueTask{Function: "f", OnFinish: callback, After: &pb.After{TaskIds: []string{"root"}}}
	})
}

func (b *balancer) dependents() error {
	b.must(b.enqueue(&pb.EnqueueTask{Function: "root", TaskId: name(0)}))
	return b.enqueueUpTo(50_000, func(int) *pb.EnqueueTask {
		return &pb.EnqueueTask{Function: "f", After: &pb.After{TaskIds: []string{name(0)}}}
	})
}

func (b *balancer) dependencies() error {
	return repeat(50, func(join int) error {
		var ids []string
		b.must(b.enqueueUpTo(2000, func(i int) *pb.EnqueueTask {
			ids = append(ids, fmt.Sprintf("upload-%d-page-%d", join, i))
			return &pb.EnqueueTask{Function: "page", TaskId: ids[i]}
		}))
		return b.enqueue(&pb.EnqueueTask{Function: "join", After: &pb.After{TaskIds: ids}})
	})
}

// work answers n assignments of function f.
func (b *balancer) work(n int, answer func(*pb.AssignTask, *pb.TaskResult, *pb.WorkRequest)) {
	stream, _ := testkit.Register(b.ctx, b.t, b.conn, &pb.Register{Functions: []string{"f"}, Slots: 50})
	for n > 0 {
		frame, err := stream.Recv()
		b.must(err)
		reply := &pb.WorkRequest{}
		for _, a := range frame.GetAssignTasks() {
			r := &pb.TaskResult{TaskId: a.GetTaskId(), Attempt: a.GetAttempt(), Token: a.GetToken()}
			reply.TaskResults, n = append(reply.TaskResults, r), n-1
			answer(a, r, reply)
		}
		if len(reply.TaskResults) > 0 {
			b.must(stream.Send(reply))
		}
	}
	b.must(stream.CloseSend())
	for err := error(nil); err == nil; {
		_, err = stream.Recv()
	}
}

func (b *balancer) stacks() error {
	const tasks, attempts = 700, 4
	b.inOrder()
	b.must(b.enqueueUpTo(tasks, func(i int) *pb.EnqueueTask {
		return &pb.EnqueueTask{Function: "f", Key: name(i), TaskId: name(i), MaxAttempts: 10}
	}))
	text := strings.Repeat("x", 8000)
	b.work(tasks*attempts, func(a *pb.AssignTask, r *pb.TaskResult, _ *pb.WorkRequest) {
		r.Failure = &pb.Failure{Reason: "DOWN", Message: text, Stack: text, Retry: true, RetryAfterMs: 1 + int64(a.GetAttempt()/attempts)*time.Hour.Milliseconds()}
	})
	got, err := b.tasks.GetTask(b.ctx, &pb.GetTaskRequest{TaskId: name(tasks / 2)})
	if all := got.GetTask().GetAttempts(); len(all) != attempts || all[0].GetFailure().GetStack() != text || all[0].GetFailure().GetMessage() != text {
		b.t.Errorf("a task has %d attempts of %d, or lacks their texts", len(all), attempts)
	}
	return err
}

// calls starts more calls than fit, and returns the first error.
func (b *balancer) calls(call func(i int) error) error {
	ended := make(chan error, 1500)
	for i := range cap(ended) {
		go func() { ended <- call(i) }()
	}
	return testkit.Receive(b.t, "a call is refused", ended)
}

func (b *balancer) waits() error {
	b.must(b.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "t"}))
	return b.calls(func(int) error {
		_, err := b.tasks.WaitTask(b.ctx, &pb.WaitTaskRequest{TaskId: "t", Timeout: durationpb.New(10 * time.Minute)})
		return err
	})
}

func (b *balancer) submitted() error {
	return b.calls(func(int) error {
		_, err := b.tasks.Submit(b.ctx, &pb.SubmitRequest{Function: "f", Payload: make([]byte, 1000)})
		return err
	})
}

// receive reads n responses of a stream.
func receive[M any](n int, stream interface{ Recv() (M, error) }) error {
	return repeat(n, func(int) error {
		_, err := stream.Recv()
		return err
	})
}

func (b *balancer) watches() error {
	return repeat(5000, func(i int) error {
		req := &pb.WatchTasksRequest{TaskIds: []string{"t"}}
		if i == 0 {
			b.must(b.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "t"}))
		}
		for j := range 20 {
			req.TaskIds = append(req.TaskIds, fmt.Sprint(i, "-", j))
		}
		stream, err := b.tasks.WatchTasks(b.ctx, req)
		b.must(err)
		return receive(1, stream)
	})
}

// readers opens readers that stop after some responses. The first is always empty.
func (b *balancer) readers(most, responses int) error {
	return repeat(most, func(int) error {
		stream, err := b.tasks.ReadOutput(b.ctx, &pb.ReadOutputRequest{TaskId: "t", Follow: true})
		b.must(err)
		return receive(responses, stream)
	})
}

func (b *balancer) idleReaders() error {
	b.must(b.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "t"}))
	return b.readers(5000, 1)
}

func (b *balancer) slowReaders() error {
	b.must(b.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "t"}))
	b.work(1, func(a *pb.AssignTask, r *pb.TaskResult, reply *pb.WorkRequest) {
		out := &pb.Output{Token: a.GetToken()}
		for range 100 {
			r.OutputItems++
			out.Items = append(out.Items, &pb.OutputItem{Number: r.OutputItems, Content: &pb.OutputItem_Data{Data: make([]byte, 10_000)}})
		}
		reply.Output = []*pb.Output{out}
		r.Result = make([]byte, 1<<20) // no reader may keep it while it waits
	})
	return b.readers(500, 2)
}

// unreadOutcomes opens streams whose clients read nothing, each within --max-outbox.
func (b *balancer) unreadOutcomes() error {
	return repeat(50, func(int) error {
		stream, err := b.tasks.SubmitStream(b.ctx)
		b.must(err)
		frame := &pb.SubmitStreamRequest{}
		for i := range uint64(4) {
			frame.Tasks = append(frame.Tasks, &pb.StreamTask{Number: i + 1, Function: "f"})
		}
		b.must(stream.Send(frame))
		b.work(len(frame.Tasks), func(_ *pb.AssignTask, r *pb.TaskResult, _ *pb.WorkRequest) { r.Result = make([]byte, mib/2) })
		if b.counted(`\w+`) < heap.Derive(memory).Account {
			return nil
		}
		return b.waits()
	})
}

func (b *balancer) workers() error {
	return repeat(2000, func(int) error {
		stream, err := pb.NewWorkerServiceClient(b.dial(b.ctx)).Work(b.ctx)
		b.must(err)
		_ = stream.Send(&pb.WorkRequest{Register: &pb.Register{Functions: []string{"f"}, Slots: 1}}) // Recv has the error
		return receive(1, stream)
	})
}

// runs makes one task after another send a save and suspend for its child "c". They would exceed the account by half,
// if they did not become dormant.
func (b *balancer) runs(steps, children int) error {
	stream, _ := testkit.Register(b.ctx, b.t, b.conn, &pb.Register{Functions: []string{"f"}, Slots: 1, Saves: true})
	save := &pb.Save{Number: 1, Children: []*pb.Child{{Name: "c", Task: &pb.EnqueueTask{Function: "child"}}}}
	for i := range steps {
		save.Steps = append(save.Steps, &pb.Step{Name: name(i), Value: []byte(name(i))})
	}
	for i := range children {
		save.Children = append(save.Children, &pb.Child{Name: name(steps + i), Task: save.GetChildren()[0].GetTask()})
	}
	next := func() *pb.WorkResponse {
		for {
			frame, err := stream.Recv()
			if b.must(err); len(frame.GetAssignTasks())+len(frame.GetSaved()) > 0 {
				return frame
			}
		}
	}
	return repeat(270, func(int) error {
		if err := b.enqueue(&pb.EnqueueTask{Function: "f"}); err != nil {
			return err
		}
		a := next().GetAssignTasks()[0]
		save.Token = a.GetToken()
		b.must(stream.Send(&pb.WorkRequest{Saves: []*pb.Save{save}}))
		saved := next().GetSaved()[0]
		for _, c := range append(saved.GetChildren(), &pb.Enqueued{Error: saved.GetError()}) {
			if c.GetError() != nil {
				return errors.New(c.GetError().GetMessage())
			}
		}
		return stream.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{{
			TaskId: a.GetTaskId(), Token: save.GetToken(), Failure: &pb.Failure{Reason: "CANCELLED", Retry: true}, Suspend: []*pb.Suspend{{Children: []string{"c"}}},
		}}})
	})
}

func (b *balancer) steps() error    { return b.runs(500, 0) }
func (b *balancer) children() error { return b.runs(400, 20) }

// signals fills the inboxes of tasks that stay in memory.
func (b *balancer) signals() error {
	b.must(b.enqueue(&pb.EnqueueTask{Function: "root", TaskId: "root"}))
	senders, ctx := errgroup.WithContext(b.ctx)
	for sender := range 200 {
		id := fmt.Sprint("run", sender)
		b.must(b.enqueue(&pb.EnqueueTask{Function: "f", TaskId: id, After: &pb.After{TaskIds: []string{"root"}}}))
		senders.Go(func() error {
			return repeat(2000, func(i int) error {
				_, err := b.tasks.SendSignal(ctx, &pb.SendSignalRequest{TaskId: id, Name: name(i), SignalId: name(i)})
				return err
			})
		})
	}
	return senders.Wait()
}
