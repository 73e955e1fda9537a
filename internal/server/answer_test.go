package server

import (
	"bytes"
	"testing"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func (b *linked) askApproval(id string) {
	b.t.Helper()
	if _, err := b.Enqueue(b.t.Context(), client.DurableTask{ID: id, Function: "approve", Manual: true}); err != nil {
		b.t.Fatal(err)
	}
}

// rejectThenApprove gives each answer twice, with a retry between them.
func (b *linked) rejectThenApprove(id string) {
	t, result := b.t, bytes.Repeat([]byte("yes"), 100_000)
	t.Helper()
	for range 2 {
		if _, err := b.Reject(t.Context(), id, "REJECTED", string(result)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := b.RetryTask(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got, err := b.Answer(t.Context(), id, result); err != nil || !bytes.Equal(got.Result, result) || len(got.Attempts) != 2 {
			t.Fatalf("%v; the task has %d attempts and a result of %d bytes", err, len(got.Attempts), len(got.Result))
		}
	}
}

func TestAnswer_AfterARestart_EndsTheTask(t *testing.T) {
	t.Parallel()
	o := Options{Store: "file:" + t.TempDir()}
	b := serve(t, o)
	b.askApproval("t")
	if err := b.stop(); err != nil {
		t.Fatal(err)
	}
	serve(t, o).rejectThenApprove("t")
}

func TestAnswer_FunctionWithAHome_WorksAtEachBalancer(t *testing.T) {
	testkit.Long(t)
	o := Options{Store: servers.SharedPostgres(t).Database(t)}
	a, b := namedBalancer(t, "a", o), namedBalancer(t, "b", o)
	if err := a.s.services.Backend().SetFunctionLimits(t.Context(), "approve", task.FunctionLimits{KeyOrder: task.StrictOrder}); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the function has a home", func() bool { return len(a.s.dispatch.Homes())+len(b.s.dispatch.Homes()) == 2 })
	a.askApproval("first")
	b.rejectThenApprove("first")
	b.askApproval("second")
	a.rejectThenApprove("second")
}
