package api_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/wire/retentionmark"
)

func TestRetention_NobodyHasSetOne_FailuresStayForAWeek(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		balancer           dispatch.Options
		function           time.Duration
		retention, ofFails time.Duration
		want               time.Duration
	}{
		"none":                       {want: 7 * day},
		"task":                       {retention: day, want: day},
		"failures of the task":       {ofFails: time.Hour, want: time.Hour},
		"function":                   {function: time.Hour, want: time.Hour},
		"balancer":                   {balancer: dispatch.Options{DefaultRetention: day}, want: day},
		"failures of the balancer":   {balancer: dispatch.Options{Balance: balance.Options{FailedRetention: 2 * day}}, want: 2 * day},
		"the balancer's longest one": {balancer: dispatch.Options{MaxRetention: 3 * day}, want: 3 * day},
	} {
		t.Run(name, func(t *testing.T) {
			store := memory.New()
			c.balancer.Store = store
			h := serve(t, c.balancer, api.Options{})
			h.mustSetDefaults("f", 0, 0, c.function)
			reject := func() {
				no := &pb.AnswerTaskRequest{TaskId: "failed", Failure: &pb.Failure{Reason: "NO"}}
				if _, err := h.tasks.AnswerTask(h.ctx, no); err != nil {
					t.Fatal(err)
				}
			}
			kept := func(id string, ttl time.Duration, end func()) time.Duration {
				h.graph(&pb.EnqueueTask{
					TaskId: id, Function: "f", Manual: true, TimeToLive: durationpb.New(ttl),
					Retention: durationpb.New(c.retention), FailedRetention: durationpb.New(c.ofFails),
				})
				end()
				if _, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: id}); err != nil {
					t.Fatal(err)
				}
				r, err := store.Get(t.Context(), id)
				if err != nil {
					t.Fatal(err)
				}
				return r.ForgetAt.Sub(r.Finished)
			}

			if got := kept("failed", 0, reject); got != c.want {
				t.Errorf("a failure is kept for %v, want %v", got, c.want)
			}
			if got := kept("expired", time.Millisecond, func() {}); got != c.want {
				t.Errorf("an expired task is kept for %v, want %v", got, c.want)
			}
			if got := kept("succeeded", 0, func() { h.answer("succeeded", "yes", "") }); got > day {
				t.Errorf("a success is kept for %v", got)
			}
		})
	}
}

func TestRetention_DefaultOfAnSDK_YieldsToALongerOneOfTheBalancer(t *testing.T) {
	const day, week = 24 * time.Hour, 7 * 24 * time.Hour
	marked := retentionmark.Marked(nil, week)
	for name, c := range map[string]struct {
		metadata             map[string]string
		sent, balancer, want time.Duration
	}{
		"longer flag":      {marked, week, 30 * day, 30 * day},
		"shorter flag":     {marked, week, time.Hour, week},
		"no flag":          {marked, week, 0, week},
		"named":            {nil, week, 30 * day, week},
		"named afterwards": {marked, day, 30 * day, day},
	} {
		t.Run(name, func(t *testing.T) {
			store := memory.New()
			balancer := dispatch.Options{Store: store, Balance: balance.Options{FailedRetention: c.balancer}}
			h := serve(t, balancer, api.Options{})
			h.graph(&pb.EnqueueTask{
				TaskId: "a", Function: "f", TimeToLive: durationpb.New(time.Millisecond), Metadata: c.metadata,
				Retention: durationpb.New(time.Minute), FailedRetention: durationpb.New(c.sent),
				OnFinish: &pb.Callback{Function: "ended"},
			})
			if _, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: "a"}); err != nil {
				t.Fatal(err)
			}
			r, err := store.Get(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			if got := r.ForgetAt.Sub(r.Finished); got != c.want || len(r.Metadata) > 0 {
				t.Errorf("it is kept for %v with the metadata %v, want %v and none", got, r.Metadata, c.want)
			}
			callback, err := store.Get(t.Context(), r.OnFinish().TaskID)
			if err != nil {
				t.Fatal(err)
			}
			if got := callback.Durable.KeptFor(task.Failed, c.balancer); got != c.want {
				t.Errorf("a failure of its callback is kept for %v, want %v", got, c.want)
			}
		})
	}
}

func TestEnqueue_RepeatWithTheRetentionMark_JoinsTheTaskWithoutIt(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	own := map[string]string{"tenant": "acme"}
	for _, metadata := range []map[string]string{own, retentionmark.Marked(own, time.Hour), own} {
		repeat := &pb.EnqueueTask{
			TaskId: "a", Function: "f", Metadata: metadata, FailedRetention: durationpb.New(time.Hour),
		}
		resp, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{repeat}})
		if err != nil || resp.GetResults()[0].GetError() != nil {
			t.Errorf("with the metadata %v: got %v, %v", metadata, resp, err)
		}
	}
}
