package typed_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/schedules"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker/typed"
)

// warned is a client whose log the test captures, to check its warnings.
type warned struct {
	*client.Client
	t        *testing.T
	balancer *repartotest.Balancer
	log      testkit.Output
}

func newWarned(t *testing.T, options ...client.Option) *warned {
	w := &warned{t: t, balancer: repartotest.Start(t)}
	w.Client = w.balancer.Client(append(options, client.WithLog(w.log.Logger(slog.LevelWarn)))...)
	return w
}

func (w *warned) ok(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// want checks that the log has a line for each pattern, no other line, and no payload.
func (w *warned) want(patterns ...string) {
	w.t.Helper()
	got, all := w.log.String(), regexp.MustCompile(strings.Join(patterns, ".*\n.*"))
	if strings.Count(got, "\n") != len(patterns) || !all.MatchString(got) || strings.Contains(got, "secret") {
		w.t.Fatalf("want %q, got:\n%s", patterns, got)
	}
}

func TestEnqueue_IDOfACancelledJob_WarnsOnce(t *testing.T) {
	ctx, job := t.Context(), typed.Options{Function: "remind", ID: "booking-7", Payload: []byte("secret")}
	for name, enqueue := range map[string]func(*warned){
		"one":   func(w *warned) { w.ok(w.Enqueue(ctx, job)) },
		"many":  func(w *warned) { w.ok(nil, w.EnqueueAll(ctx, []typed.Options{{Function: "f"}, job})[1].Err) },
		"graph": func(w *warned) { w.ok(w.Chain(ctx, typed.Options{Function: "before"}, job)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWarned(t)
			enqueue(w)
			enqueue(w)
			w.ok(w.CancelTask(ctx, job.ID))
			w.want()
			enqueue(w)
			enqueue(w)
			w.want("function=remind task_id=booking-7 state=CANCELLED.*delete that task first")

			w.ok(nil, w.DeleteTask(ctx, job.ID))
			enqueue(w)
			info, err := w.Get(ctx, job.ID)
			if err != nil || info.State == client.Cancelled {
				t.Errorf("after the advice: %s, %v", info.State, err)
			}
		})
	}
}

func TestSchedule_SecondUnderTheDefaultID_IsRefused(t *testing.T) {
	addRequestID := func(_ context.Context, o *client.Outgoing) { o.Metadata["request"] = rand.Text() }
	w, ctx := newWarned(t, client.WithMiddleware(addRequestID)), t.Context()
	shops, hourly := typed.DefineJob[string]("sync/shops"), typed.Schedule{Every: time.Hour}
	w.ok(nil, shops.Schedule(ctx, w.Client, "secret 1", hourly))
	w.ok(nil, shops.Schedule(ctx, w.Client, "secret 1", hourly))
	w.ok(nil, shops.Schedule(ctx, w.Client, "secret 2", typed.Schedule{ID: "own", Every: time.Hour}))
	w.ok(nil, shops.Schedule(ctx, w.Client, "secret 3", typed.Schedule{ID: "own", Every: time.Hour}))
	w.ok(nil, schedules.New(w.Client).Delete(ctx, "sync:shops"))
	w.ok(nil, shops.Schedule(ctx, w.Client, "secret 4", hourly))

	stock := typed.Define[int, int]("stock")
	w.ok(nil, stock.Schedule(ctx, w.balancer.Client(), 1, hourly))
	for _, err := range []error{
		shops.Schedule(ctx, w.Client, "secret 5", hourly),
		stock.Schedule(ctx, w.Client, 1, typed.Schedule{Cron: []string{"@daily"}}),
	} {
		if err == nil || !strings.Contains(err.Error(), "its own Schedule.ID") {
			t.Errorf("a second schedule: %v", err)
		}
	}
	if first, err := schedules.New(w.Client).Get(ctx, "sync:shops"); string(first.Task.Payload) != `"secret 4"` {
		t.Errorf("the first schedule has become %+v; error %v", first, err)
	}

	w.ok(nil, shops.Schedule(ctx, w.Client, "secret 6", typed.Schedule{ID: "sync:shops", Every: time.Hour}))
	other := newWarned(t) // as in another test of the same process
	w.ok(nil, stock.Schedule(ctx, other.Client, 2, hourly))
	w.want()
}

func TestDeleteTasks_OnlyUnfinishedJobs_Warns(t *testing.T) {
	w, ctx := newWarned(t), t.Context()
	remove := func(f client.Filter) { w.ok(w.DeleteTasks(ctx, f, client.BulkOptions{})) }
	w.ok(w.Enqueue(ctx, typed.Options{Function: "f", ID: "waits"}))
	w.ok(w.Enqueue(ctx, typed.Options{Function: "f", ID: "ended"}))
	w.ok(w.CancelTask(ctx, "ended"))
	remove(client.Filter{Function: "f"})
	remove(client.Filter{Function: "f", State: client.Failed})
	remove(client.Filter{Function: "other"})
	w.want()
	remove(client.Filter{IDPrefix: new("w")})
	remove(client.Filter{Function: "other", State: client.Scheduled})
	w.want("function=f task_id=waits.*CancelTasks", "function=other")
}

func TestChain_PipesAJobWithoutAResult_Warns(t *testing.T) {
	w, ctx := newWarned(t), t.Context()
	plain := typed.Options{Function: typed.DefineJob[int]("pipe.plain").Name()}
	gives := typed.Options{Function: typed.DefineJobWithResult[int, int]("pipe.gives").Name()}
	needsNothing := typed.Options{Function: typed.DefineJob[typed.None]("pipe.none").Name()}
	w.ok(w.Chain(ctx, typed.Options{Function: "pipe.unknown"}, gives, plain, needsNothing))
	w.ok(w.Chain(ctx, plain, typed.Options{Function: "pipe.gives", Payload: []byte("1")}))
	w.want()
	gives.ID = "last"
	w.ok(w.Chain(ctx, plain, gives))
	w.want("function=pipe.plain next=pipe.gives task_id=last.*DefineJobWithResult")
}
