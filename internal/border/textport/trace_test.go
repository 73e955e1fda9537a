package textport

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"reparto/client"
	"reparto/worker"
)

// looped is a balancer that passes a text client's task directly to the text worker.
type looped struct {
	Balancer
	assign func(context.Context, worker.Task, func(Answer))
}

func (b *looped) Client(ctx context.Context) (Submit, func()) {
	return func(t client.Task, done func(client.Outcome, error)) {
		b.assign(ctx, worker.Task{ID: t.ID, Function: t.Function, Attempt: 2, Metadata: t.Metadata}, func(a Answer) {
			if a.Err != nil {
				done(client.Outcome{}, &client.TaskError{Reason: a.Reason, Message: a.Err.Error(), Attempt: 2, WorkerID: "w"})
				return
			}
			done(client.Outcome{Attempt: 2, WorkerID: "w"}, nil)
		})
	}, func() {}
}

func (b *looped) Work(_ context.Context, _ Worker, assign func(context.Context, worker.Task, func(Answer))) error {
	b.assign = assign
	return nil
}

// TestTraced_TextTask_IsOneTrace: the attempt is a child span of the submission. The
// trace contains only the reason of a failure, because the message may quote the
// payload.
func TestTraced_TextTask_IsOneTrace(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		answer Answer
		status string
	}{
		"a result":           {Answer{Result: []byte("3")}, ""},
		"a failure":          {Answer{Err: errors.New("secret"), Reason: "BAD"}, "BAD"},
		"a worker that left": {Answer{Err: errors.New("secret"), Abandon: true, Reason: "ABANDONED"}, "ABANDONED"},
	} {
		t.Run(name, func(t *testing.T) {
			recorder := tracetest.NewSpanRecorder()
			b := newTraced(&looped{}, sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder)))
			_ = b.Work(t.Context(), Worker{ID: "w"}, func(_ context.Context, task worker.Task, answer func(Answer)) {
				if task.Metadata["own"] != "kept" || task.Metadata["traceparent"] == "" {
					t.Errorf("the worker gets the metadata %v", task.Metadata)
				}
				answer(c.answer)
			})
			submit, leave := b.Client(t.Context())
			defer leave()
			given := map[string]string{"own": "kept"}
			submit(client.Task{ID: "t", Function: "f", Metadata: given}, func(client.Outcome, error) {
				if n := len(recorder.Ended()); n != 2 {
					t.Errorf("%d spans have ended when the outcome comes, want 2", n)
				}
			})
			if len(given) != 1 {
				t.Errorf("the task's metadata were written to: %v", given)
			}
			attempt, task := recorder.Ended()[0], recorder.Ended()[1]
			if task.Name() != "submit f" || attempt.Name() != "process f" || attempt.Parent().SpanID() != task.SpanContext().SpanID() {
				t.Errorf("%s is below %v, want it below %s", attempt.Name(), attempt.Parent().SpanID(), task.Name())
			}
			for _, s := range recorder.Ended() {
				if got := s.Status(); got.Description != c.status || (got.Code == codes.Error) != (c.status != "") {
					t.Errorf("%s ends with %v, want %q", s.Name(), got, c.status)
				}
				if ran := fmt.Sprint(s.Attributes()); len(s.Attributes()) < 6 {
					t.Errorf("%s says %s", s.Name(), ran)
				}
			}
		})
	}
}
