package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/dial"
	"reparto/worker"
)

func TestCallback_ResultInTheBlobStore_OutlivesItsTask(t *testing.T) {
	b := startBlobs(t, Options{})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	result := strings.Repeat("reparto ", 1<<16)
	b.work(t, worker.Handlers{"large": func(context.Context, worker.Task) ([]byte, error) { return []byte(result), nil }}, worker.Options{ID: "first"})
	_, err := b.client.Enqueue(ctx, client.DurableTask{Function: "large", ID: "t", OnFinish: client.Callback{Function: "upper"}})
	if err != nil {
		t.Fatal(err)
	}
	r, err := b.dispatch.WaitTask(ctx, "t")
	if err != nil || r.Outcome.Blob == nil {
		t.Fatalf("the result is not in the blob store: %v", err)
	}
	if err := b.dispatch.DeleteTask(ctx, r); err != nil {
		t.Fatal(err)
	}
	var listed *pb.ListBlobsResponse
	testkit.Eventually(t, "the balancer has deleted the object with which it checks the store", func() bool {
		listed, err = pb.NewPayloadServiceClient(b.conn).ListBlobs(ctx, &pb.ListBlobsRequest{})
		return len(listed.GetBlobs()) <= 1
	})
	if err != nil || len(listed.GetBlobs()) != 1 || !listed.GetBlobs()[0].GetUsed() {
		t.Errorf("the object is not kept for the callback: %v, %v", listed, err)
	}
	b.work(t, nil, worker.Options{ID: "second", Streams: map[string]worker.StreamHandler{"upper": upper}})
	out, err := b.client.WaitLarge(ctx, r.OnFinish().TaskID)
	if err != nil {
		t.Fatal(err)
	}
	wantUpper(t, out, result)
}

// asAlice returns a client of a new balancer, and a function that sets for which functions it
// may submit tasks. At first these are f and notify.
func (s *site) asAlice() (c *client.Client, allow func(functions string)) {
	t := s.t
	file := filepath.Join(t.TempDir(), "auth.yaml")
	allow = func(functions string) {
		text := fmt.Sprintf("principals:\n- name: alice\n  tokens: [sha256:%x]\n  submit: [%s]\n  schedule: [nightly]\n", sha256.Sum256([]byte("secret-of-alice")), functions)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	allow("f, notify")
	token, err := dial.Token("secret-of-alice", siteAddress)
	if err != nil {
		t.Fatal(err)
	}
	return s.balancer("a", Options{Auth: file}, token).Client, allow
}

func refusedWith(err error, reason string) bool {
	e, refused := errors.AsType[*client.Error](err)
	return refused && e.Reason == reason || err == nil && reason == ""
}

func TestCallback_InvalidOrForbidden_IsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		alice, _ := at.asAlice()
		entries := func(n int) map[string]string {
			m := map[string]string{}
			for i := range n {
				m[fmt.Sprint(i)] = ""
			}
			return m
		}
		for i, c := range []struct {
			id, function string
			metadata     map[string]string
			reason       string
		}{
			{"", "other", nil, "MAY_NOT_SUBMIT"},
			{"", "", entries(1), "ON_FINISH_FUNCTION"},
			{"", "\xff", nil, "ON_FINISH_FUNCTION"},
			{"", "notify", map[string]string{"k": "\xff"}, "ON_FINISH_METADATA"},
			{"", "notify", map[string]string{"finished-state": "SUCCEEDED"}, "ON_FINISH_METADATA"},
			{"", "notify", map[string]string{"k": strings.Repeat("v", 4095)}, ""},
			{"", "notify", map[string]string{"k": strings.Repeat("v", 4096)}, "ON_FINISH_METADATA"},
			{"", "notify", entries(33), "ON_FINISH_METADATA"},
			{"same", "notify", entries(32), ""},
			{"same", "notify", entries(32), ""},
			{"same", "notify", entries(31), "TASK_ID_CONFLICT"},
			{"same", "f", entries(32), "TASK_ID_CONFLICT"},
			{"same", "", nil, "TASK_ID_CONFLICT"},
		} {
			_, err := alice.Enqueue(t.Context(), client.DurableTask{
				Function: "f", ID: c.id, Metadata: map[string]string{"traceparent": fmt.Sprint(i)}, OnFinish: client.Callback{Function: c.function, Metadata: c.metadata},
			})
			if !refusedWith(err, c.reason) {
				t.Errorf("case %d: got %v, want %q", i, err, c.reason)
			}
		}
	})
}

func TestCallback_RightWithdrawn_IsEnqueuedButNotAgain(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		alice, allow := at.asAlice()
		id, err := alice.Enqueue(t.Context(), client.DurableTask{
			Function: "f", Key: "acme", Priority: 2, MaxAttempts: 1, TTL: time.Hour,
			Metadata: map[string]string{"traceparent": "trace"}, OnFinish: client.Callback{Function: "notify"},
		})
		if err != nil {
			t.Fatal(err)
		}
		nightly := &pb.PutScheduleRequest{Schedule: &pb.Schedule{
			ScheduleId: "nightly", Cron: []string{"0 0 1 1 *"}, Task: &pb.EnqueueTask{Function: "f", OnFinish: &pb.Callback{Function: "notify"}},
		}}
		put := func() error {
			return alice.Invoke(t.Context(), pb.ScheduleService_PutSchedule_FullMethodName, nightly, &pb.PutScheduleResponse{})
		}
		if err := put(); err != nil {
			t.Fatal(err)
		}
		allow("f")
		testkit.Eventually(t, "the right is withdrawn", func() bool {
			_, err := alice.Enqueue(t.Context(), client.DurableTask{Function: "notify", ID: "probe"})
			return refusedWith(err, "MAY_NOT_SUBMIT")
		})
		ended, err := alice.CancelTask(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		c, err := alice.Get(t.Context(), ended.CallbackID)
		if err != nil || c.Owner != "alice" || c.Key != "acme" || c.Priority != 2 || c.MaxAttempts != 3 || time.Until(c.ExpireAt) < 24*time.Hour || c.Metadata["traceparent"] != "trace" {
			t.Errorf("the callback is %+v, %v", c, err)
		}
		_, retry := alice.RetryTask(t.Context(), id)
		trigger := alice.Invoke(t.Context(), pb.ScheduleService_TriggerSchedule_FullMethodName, &pb.TriggerScheduleRequest{ScheduleId: "nightly"}, &pb.TriggerScheduleResponse{})
		for call, err := range map[string]error{"retry": retry, "put": put(), "trigger": trigger} {
			if !refusedWith(err, "MAY_NOT_SUBMIT") {
				t.Errorf("%s: %v", call, err)
			}
		}
	})
}
