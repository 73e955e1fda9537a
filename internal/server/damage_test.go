package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// damageSite is a database whose tasks a test damages while no balancer runs.
type damageSite struct {
	*linked
	url string
	o   Options
	log testkit.Output
}

func newDamageSite(t *testing.T, maxWarm int) *damageSite {
	s := &damageSite{url: servers.SharedPostgres(t).Database(t)}
	s.o = Options{Store: s.url, Cluster: Cluster{Node: "a", Lease: 2 * time.Second}, Log: s.log.Logger(slog.LevelInfo)}
	s.o.Dispatch.Balance.MaxWarmTasks = maxWarm
	s.linked = serve(t, s.o)
	return s
}

// execute runs statements, each of which must change a row.
func (s *damageSite) execute(statements ...string) {
	s.t.Helper()
	db, err := pgx.Connect(s.t.Context(), s.url)
	if err != nil {
		s.t.Fatal(err)
	}
	defer db.Close(s.t.Context())
	for _, sql := range statements {
		if tag, err := db.Exec(s.t.Context(), sql); err != nil || tag.RowsAffected() == 0 {
			s.t.Fatalf("%s: %v, %v", sql, tag, err)
		}
	}
}

// damage stops the balancer, runs the statements, and starts another.
func (s *damageSite) damage(statements ...string) {
	s.t.Helper()
	if err := s.stop(); err != nil {
		s.t.Fatal(err)
	}
	s.execute(statements...)
	s.linked = serve(s.t, s.o)
}

func (s *damageSite) add(task client.DurableTask) {
	s.t.Helper()
	if _, err := s.Enqueue(s.t.Context(), task); err != nil {
		s.t.Fatal(err)
	}
}

// wantDamaged waits until a task has failed of damage, and takes it through all calls until it is gone.
func (s *damageSite) wantDamaged(id string) {
	s.t.Helper()
	t, ctx := s.t.(*testing.T), s.t.Context()
	var got client.TaskInfo
	testkit.Eventually(t, "task "+id+" has failed", func() bool {
		got, _ = s.Get(ctx, id, client.WithPayload(), client.WithSteps())
		return got.State == client.Failed
	})
	if f, is := errors.AsType[*client.TaskError](got.Err); !is || f.Reason != task.ReasonStoreRefused || !strings.Contains(f.Message, "damaged") {
		t.Errorf("task %s has failed with %v", id, got.Err)
	}
	for _, order := range []client.Order{client.ByID, client.ByEnqueued} {
		listed := 0
		for info, err := range s.ListBy(ctx, client.Filter{}, order) {
			if err != nil {
				t.Fatal(err)
			}
			if info.ID == id {
				listed++
			}
		}
		if listed != 1 {
			t.Errorf("task %s is listed %d times in the order %v", id, listed, order)
		}
	}
	if _, err := s.Explain(ctx, id); err != nil {
		t.Errorf("explain %s: %v", id, err)
	}
	_, err := s.RetryTask(ctx, id)
	_ = wantReason(t, err, codes.FailedPrecondition, task.ReasonStoreRefused)
	if err := s.DeleteTask(ctx, id); err != nil {
		t.Errorf("delete %s: %v", id, err)
	}
	_, err = s.Get(ctx, id)
	_ = wantReason(t, err, codes.NotFound, "TASK_NOT_FOUND")
}

func echoes(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }

func TestDamage_RecordsOfWarmAndColdTasks_FailAlone(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const tasks = 40
	s := newDamageSite(t, 16)
	for i := range tasks {
		s.add(client.DurableTask{ID: fmt.Sprint("t", i), Function: "f", Payload: []byte("p"), Metadata: map[string]string{"k": "v"}})
	}
	s.add(client.DurableTask{ID: "dependent", Function: "f", After: client.After{IDs: []string{"t0"}, Always: true}})
	s.damage(
		`UPDATE reparto.task SET record = substr(record, 1, 20) WHERE id = 't0' AND shelf IS NULL`,
		`UPDATE reparto.task SET record = 'garbage' WHERE id = 't1' AND shelf IS NULL`,
		`UPDATE reparto.task SET metadata = 'garbage' WHERE id = 't2'`,
		`UPDATE reparto.task SET record = substr(record, 1, 3) WHERE id IN ('t30', 't31', 't32', 't33') AND shelf IS NOT NULL`,
	)
	s.work(worker.Handlers{"f": echoes}, 2)
	damaged := map[int]bool{0: true, 1: true, 2: true, 30: true, 31: true, 32: true, 33: true}
	s.wantResult("dependent", "")
	for i := range tasks {
		if id := fmt.Sprint("t", i); !damaged[i] {
			s.wantResult(id, "p")
		}
	}
	testkit.Eventually(t, "a bulk retry leaves the damaged tasks out", func() bool {
		got, err := s.RetryTasks(t.Context(), client.Filter{State: client.Failed}, client.BulkOptions{})
		if err != nil || got.Changed > 0 {
			t.Fatalf("%+v, %v", got, err)
		}
		return int(got.Matched) == len(damaged)
	})
	for i := range damaged {
		s.wantDamaged(fmt.Sprint("t", i))
	}
	if info, err := s.s.Inspect(); err != nil || info.Queued+info.Scheduled != 0 {
		t.Errorf("%+v, %v", info.Counts, err)
	}
}

func TestDamage_TaskOfAStoppedBalancer_IsAdoptedWithTheOthers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newDamageSite(t, 0)
	s.add(client.DurableTask{ID: "bad", Function: "f"})
	s.add(client.DurableTask{ID: "good", Function: "f", Payload: []byte("p")})
	s.o.Cluster.Node = "b"
	adopter := serve(t, s.o)
	s.execute(`UPDATE reparto.task SET record = substr(record, 1, 9) WHERE id = 'bad'`)
	if err := s.stop(); err != nil {
		t.Fatal(err)
	}
	s.linked = adopter
	s.work(worker.Handlers{"f": echoes}, 1)
	s.wantResult("good", "p")
	s.wantDamaged("bad")
}

func TestDamage_RecordOfAFinishedTask_CanBeDeleted(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newDamageSite(t, 0)
	s.work(worker.Handlers{"f": echoes}, 1)
	s.add(client.DurableTask{ID: "bad", Function: "f"})
	s.wantResult("bad", "")
	s.execute(`UPDATE reparto.outcome SET record = substr(record, 1, 12)`)
	s.wantDamaged("bad")
}

// Release 0.4.0 left a task so after a failover that had lost an attempt.
func TestDamage_MessageOfAnAttemptIsMissing_TaskGoesOn(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newDamageSite(t, 0)
	leave := s.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
		return nil, worker.Retry(errors.New(strings.Repeat("busy ", 100)), time.Second)
	}}, 1)
	s.add(client.DurableTask{ID: "t", Function: "f", Payload: []byte("p"), MaxAttempts: 100})
	testkit.Eventually(t, "an attempt has failed", func() bool {
		got, _ := s.Get(t.Context(), "t")
		return got.FailedAttempts > 0
	})
	leave()
	s.damage(`UPDATE reparto.task SET messages = NULL WHERE messages IS NOT NULL`)
	s.work(worker.Handlers{"f": echoes}, 1)
	s.wantResult("t", "p")
	if got, err := s.Get(t.Context(), "t"); err != nil || !strings.Contains(fmt.Sprint(got.Attempts[0].Err), record.LostMessage) {
		t.Errorf("%+v, %v", got, err)
	}
}

// The same for a failover that had lost a step, a child or a dependency.
func TestDamage_NotesAreMissing_TasksFailAlone(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newDamageSite(t, 0)
	handlers := worker.Handlers{"f": echoes, "run": func(ctx context.Context, t worker.Task) ([]byte, error) {
		for _, name := range []string{"first", "second"} {
			if _, err := worker.Step(ctx, name, func(context.Context) (int, error) { return 1, nil }); err != nil {
				return nil, err
			}
		}
		if t.ID == "awaits" {
			return worker.Call(ctx, "child", worker.ChildTask{Function: "none"})
		}
		return nil, worker.Retry(errors.New("later"), time.Second)
	}}
	leave := s.work(handlers, 3)
	runs := []string{"gap", "end", "awaits"}
	for _, id := range runs {
		s.add(client.DurableTask{ID: id, Function: "run", MaxAttempts: 100})
		testkit.Eventually(t, "the run waits", func() bool {
			got, _ := s.Get(t.Context(), id)
			return got.State == client.Scheduled
		})
	}
	s.add(client.DurableTask{ID: "done", Function: "f"})
	s.add(client.DurableTask{ID: "manual", Function: "ask", Manual: true})
	s.add(client.DurableTask{ID: "dependent", Function: "f", After: client.After{IDs: []string{"done", "manual"}}})
	testkit.Eventually(t, "the dependent has one outcome", func() bool {
		got, _ := s.Get(t.Context(), "dependent")
		return got.Waiting != nil && got.Waiting.Open == 1
	})
	leave()
	s.add(client.DurableTask{ID: "open", Function: "f", Payload: []byte("p")})
	const step = `DELETE FROM reparto.note WHERE task = '%s' AND name = (SELECT %s(name) FROM reparto.note WHERE task = '%[1]s' AND name LIKE 'd%%')`
	s.damage(
		fmt.Sprintf(step, "gap", "min"), fmt.Sprintf(step, "end", "max"), fmt.Sprintf(step, "awaits", "min"),
		`UPDATE reparto.note SET body = 'garbage' WHERE task = 'dependent'`,
	)
	s.work(handlers, 3)
	s.wantResult("open", "p")
	for _, id := range append(runs, "dependent") {
		s.wantDamaged(id)
	}
}

func TestDamage_OutcomeOfAChildIsMissing_IsCopiedAgain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newDamageSite(t, 0)
	var damaged atomic.Bool
	handlers := worker.Handlers{"f": echoes, "run": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		got, err := worker.Call(ctx, "child", worker.ChildTask{Function: "f", Payload: []byte("p")})
		if err == nil && !damaged.Load() {
			return nil, worker.Retry(errors.New("later"), time.Second)
		}
		if _, broken := s.s.Inspect(); broken != nil {
			return nil, broken
		}
		return got, err
	}}
	leave := s.work(handlers, 2)
	s.add(client.DurableTask{ID: "t", Function: "run", MaxAttempts: 100})
	testkit.Eventually(t, "the run has got the outcome", func() bool {
		got, _ := s.Get(t.Context(), "t")
		return got.FailedAttempts > 0
	})
	leave()
	s.damage(`DELETE FROM reparto.note WHERE task = 't' AND name LIKE 'c%'`)
	damaged.Store(true)
	s.work(handlers, 2)
	s.wantResult("t", "p")
}
