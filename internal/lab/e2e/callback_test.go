package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
	"reparto/internal/store/memory"
	"reparto/internal/store/postgres"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// failsOnce is a store whose nth Write with changes fails. After a crash, all later ones fail too.
type failsOnce struct {
	dispatch.Store
	n      int32
	stored bool   // that Write takes effect
	crash  func() // may be nil
	writes atomic.Int32
}

func (f *failsOnce) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	broken := errors.New("the store is broken")
	if f.crash != nil && f.writes.Load() >= f.n {
		return nil, broken
	}
	if len(changes) == 0 || f.writes.Add(1) != f.n {
		return f.Store.Write(ctx, changes)
	}
	if f.stored {
		_, err := f.Store.Write(ctx, changes)
		broken = errors.Join(broken, err)
	}
	if f.crash != nil {
		f.crash()
	}
	return nil, broken
}

func TestCallback_FaultOrCrashAtEachWrite_EachOutcomeHasOne(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, open := range map[string]func(*testing.T) dispatch.Store{
		"memory": func(*testing.T) dispatch.Store { return memory.New() },
		"file": func(t *testing.T) dispatch.Store {
			s, err := file.Open(t.Context(), t.TempDir(), file.Options{})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = s.Close() })
			return s
		},
		"postgres": func(t *testing.T) dispatch.Store {
			s, err := postgres.Open(t.Context(), servers.SharedPostgres(t).Database(t), postgres.Options{Node: "a", Migrate: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = s.Close(time.Minute) })
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := open(t)
			for _, fault := range []string{"error", "error-stored", "crash", "crash-stored"} {
				for n := int32(1); ; n++ {
					id, f := fmt.Sprintf("%s-%02d", fault, n), &failsOnce{Store: store, n: n, stored: strings.HasSuffix(fault, "stored")}
					ctx, crash := context.WithCancel(t.Context())
					if strings.HasPrefix(fault, "crash") {
						f.crash = crash
					}
					if finishTwice(ctx, t, f, id); ctx.Err() != nil {
						finishTwice(t.Context(), t, store, id)
					}
					crash()
					wantTwoCallbacks(t, store, id)
					if f.writes.Load() < n {
						break
					}
				}
			}
		})
	}
}

// finishTwice runs a dispatcher with a worker until ctx ends, or until a task was cancelled, was
// retried and has succeeded, and all callbacks have run. It continues an earlier call.
func finishTwice(ctx context.Context, t *testing.T, store dispatch.Store, id string) {
	d, err := dispatch.Open(dispatch.Options{Store: store, ClaimWindow: time.Millisecond, StoreLimit: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	var working sync.WaitGroup
	defer working.Wait()
	defer d.Close()
	ses, err := d.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: []string{"f", "notify"}})
	if err != nil {
		t.Fatal(err)
	}
	working.Go(func() {
		for f := new(dispatch.Frame); ses.Next(f) == nil; ses.Heard() {
			for _, a := range f.Assign {
				ses.Results([]dispatch.Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte("<" + a.Metadata[task.FinishedState] + string(a.Payload) + ">")}})
			}
		}
	})
	// A step that fails is repeated, so its error does not matter.
	testkit.Eventually(t, id+" and its callbacks have finished", func() bool {
		switch r, err := d.Task(ctx, id); {
		case errors.Is(err, dispatch.ErrTaskNotFound):
			d.Enqueue(ctx, []dispatch.Enqueuing{{Task: task.Task{
				ID: id, Function: "f", Payload: []byte("x"), MaxAttempts: 1, Deadline: time.Now().Add(2 * time.Hour),
				Durable: &task.Durable{
					RunAt: time.Now().Add(time.Hour), TTL: time.Hour, Retention: time.Hour, Backoff: task.Backoff{Initial: time.Millisecond},
					OnFinish: &task.Callback{Function: "notify", MaxAttempts: 1, TTL: time.Hour},
				},
			}}})
		case err != nil:
		case r.OnFinish().TaskID == "":
			_, _ = d.CancelTask(ctx, id)
		case r.State == task.Cancelled:
			_, _ = d.RetryTask(ctx, id, dispatch.RetryOptions{})
		case r.State == task.Succeeded && ctx.Err() == nil:
			unfinished, _, err := store.Load(ctx, task.Page{Limit: 1})
			return err == nil && len(unfinished) == 0
		}
		return ctx.Err() != nil
	})
}

func wantTwoCallbacks(t *testing.T, store dispatch.Store, id string) {
	t.Helper()
	listed, _, err := store.List(t.Context(), task.Query{Prefix: id + "@", Limit: 10})
	var results []string
	for i := range listed {
		r, err := store.Get(t.Context(), listed[i].ID)
		if err != nil {
			t.Fatal(err)
		}
		results = append(results, string(r.Outcome.Result))
	}
	if slices.Sort(results); err != nil || !slices.Equal(results, []string{"<CANCELLED>", "<SUCCEEDED<x>>"}) {
		t.Fatalf("%s: the callbacks have returned %q, %v", id, results, err)
	}
}
