package grpcport

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// rawWorker ignores message limits. It keeps each result until it is acknowledged, claims
// it after a disconnect, and sends each result in a frame of its own.
type rawWorker struct {
	h        *house
	slots    int32
	result   func(*pb.AssignTask) []byte
	held     []*pb.TaskResult
	sessions int
	broken   []error
}

// run opens one session after another until all results are acknowledged.
func (w *rawWorker) run(tasks int) {
	w.h.t.Helper()
	for seen := 0; w.sessions < 50; {
		// The worker learns of a disconnect before the balancer does.
		testkit.Eventually(w.h.t, "the last session has ended", func() bool { return w.h.d.Info().Sessions == 0 })
		stream, err := w.h.work.Work(w.h.ctx)
		if err != nil {
			w.h.t.Fatal(err)
		}
		w.sessions++
		reg := &pb.Register{WorkerId: "raw", Slots: w.slots, Functions: []string{"f"}}
		for _, r := range w.held {
			reg.Running = append(reg.Running, &pb.RunningTask{TaskId: r.TaskId, Attempt: r.Attempt, Token: r.Token, Finished: true})
		}
		if err := stream.Send(&pb.WorkRequest{Register: reg}); err != nil && err != io.EOF {
			w.h.t.Fatal(err)
		}
		for fresh := true; ; fresh = false {
			f, err := stream.Recv()
			if err != nil {
				w.broken = append(w.broken, err)
				break
			}
			w.held = slices.DeleteFunc(w.held, func(r *pb.TaskResult) bool { return slices.Contains(f.AckedTokens, r.Token) })
			var send []*pb.TaskResult
			if fresh {
				send = slices.Clone(w.held)
			}
			for _, a := range f.AssignTasks {
				seen++
				send = append(send, &pb.TaskResult{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token, Result: w.result(a)})
				w.held = append(w.held, send[len(send)-1])
			}
			if seen >= tasks && len(w.held) == 0 {
				stream.CloseSend()
				for err == nil {
					_, err = stream.Recv()
				}
				return
			}
			for _, r := range send {
				if err := stream.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{r}}); err != nil {
					break // Recv returns the reason
				}
			}
		}
	}
	w.h.t.Fatalf("%d sessions, and no end: the last ended with %v", w.sessions, w.broken[len(w.broken)-1])
}

// TestWork_OversizeResult_FailsItsTaskAlone: a message above the transport's limit ends the stream and
// interrupts the worker's other tasks. After the worker has reconnected, the task with
// the oversize result fails and the others finish normally.
func TestWork_OversizeResult_FailsItsTaskAlone(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		slots    int32
		tasks    int
		guilty   []int
		sessions int
	}{
		"alone":           {1, 1, []int{0}, 2},
		"one by one":      {1, 10, []int{3}, 2},
		"first of many":   {8, 8, []int{0}, 3},
		"amid many":       {8, 8, []int{4}, 3},
		"last of many":    {8, 8, []int{7}, 2},
		"three of many":   {8, 8, []int{1, 4, 6}, 5},
		"all of many":     {8, 8, []int{0, 1, 2, 3, 4, 5, 6, 7}, 10},
		"again and again": {2, 12, []int{2, 5, 8}, 8},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			h := serve(t, dispatch.Options{MaxPayload: 1000}, api.Options{MaxMessage: 4000})
			client := h.client()
			for i := range c.tasks {
				client.submit(streamTask(uint64(i), "f", fmt.Sprint(i)))
			}
			testkit.Eventually(h.t, "all are there", func() bool { return h.d.Info().Queued == c.tasks })
			w := &rawWorker{h: h, slots: c.slots, result: func(a *pb.AssignTask) []byte {
				for _, n := range c.guilty {
					if string(a.Payload) == fmt.Sprint(n) {
						return make([]byte, 5000)
					}
				}
				return a.Payload
			}}
			w.run(c.tasks)
			for i := range c.tasks {
				o := client.outcome(uint64(i))
				switch {
				case slices.Contains(c.guilty, i):
					if f := o.Failure; f.GetReason() != "RESULT_TOO_LARGE" || !strings.Contains(f.GetMessage(), "4000 bytes") || f.GetRetry() {
						t.Errorf("task %d: %v, want RESULT_TOO_LARGE with the limit", i, o)
					}
				case string(o.Result) != fmt.Sprint(i): // possibly of a second attempt, if the first result was in transit
					t.Errorf("task %d: %v, want its result", i, o)
				}
			}
			if w.sessions > c.sessions {
				t.Errorf("%d sessions, want at most %d", w.sessions, c.sessions)
			}
			for _, err := range w.broken {
				if status.Code(err) != codes.ResourceExhausted { // the transport's own status, without a reason
					t.Errorf("a session ended with %v, want RESOURCE_EXHAUSTED", err)
				}
			}
		})
	}
}

func TestSubmit_MessageOverTransportLimit_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{MaxPayload: 1000}, api.Options{MaxMessage: 4000})
	_, err := h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f", Payload: make([]byte, 3900)})
	wants(t, err, refused{codes.InvalidArgument, "PAYLOAD_TOO_LARGE", "payload", false})
	_, err = h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f", Payload: make([]byte, 4000)})
	if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "4000") {
		t.Fatalf("%v, want RESOURCE_EXHAUSTED that names the limit of 4000", err)
	}
}
