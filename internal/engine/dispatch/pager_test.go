package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// backlogStore counts the calls that read tasks, and the rows that they return.
type backlogStore struct {
	*storetest.Faulty
	tasks                    *memory.Store
	calls, rows, gets, pages atomic.Int64
	unreadable, pagesHang    atomic.Bool
}

func newBacklogStore(m *memory.Store) *backlogStore {
	s := &backlogStore{Faulty: storetest.NewFaulty(m), tasks: m}
	s.OnGet(func(context.Context, string) error { s.gets.Add(1); return nil })
	return s
}

func (s *backlogStore) Load(ctx context.Context, p task.Page) ([]task.Record, string, error) {
	page, next, err := s.tasks.Load(ctx, p)
	s.calls.Add(1)
	s.rows.Add(int64(len(page)))
	return page, next, err
}

func (s *backlogStore) Shelves(ctx context.Context) ([]task.ShelfCount, error) {
	s.calls.Add(1)
	return s.tasks.Shelves(ctx)
}

func (s *backlogStore) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	if s.unreadable.Load() {
		return nil, errors.New("the disk is gone")
	}
	p, err := s.tasks.ReadCold(ctx, q)
	if s.calls.Add(1); err == nil {
		s.rows.Add(int64(len(slices.Concat(p.Shelves...)) + len(p.ByWake) + len(p.ByID)))
	}
	return p, err
}

func (s *backlogStore) Contents(ctx context.Context, ids []string, maxBytes int) ([]task.Content, error) {
	if s.pages.Add(1); s.pagesHang.Load() {
		<-ctx.Done()
	}
	return s.tasks.Contents(ctx, ids, maxBytes)
}

const testWindow, testWarm = 20, 400

func (s *backlogStore) open(t *testing.T) *Dispatcher {
	return open(t, Options{Store: s, Cold: s, Contents: s, Balance: balance.Options{Window: testWindow, MaxWarmTasks: testWarm}})
}

func backlogID(i int) string { return fmt.Sprintf("t%05d", i) }

func backlogTask(id, payload string) task.Task {
	tk := durableTask(id, payload)
	tk.OwnID, tk.Fingerprint = true, tk.Content()
	return tk
}

// enqueueBacklog enqueues n tasks of function f whose payloads are their IDs.
func enqueueBacklog(t *testing.T, d *Dispatcher, n int, change func(int, *task.Task)) {
	t.Helper()
	for from := 0; from < n; from += 100 {
		var batch []Enqueuing
		for i := from; i < min(from+100, n); i++ {
			tk := backlogTask(backlogID(i), backlogID(i))
			if change != nil {
				change(i, &tk)
			}
			batch = append(batch, Enqueuing{Task: tk})
		}
		d.Enqueue(t.Context(), batch)
		for _, b := range batch {
			if b.Err != nil {
				t.Fatal(b.Err)
			}
		}
	}
	synctest.Wait()
}

// drainBacklog answers n tasks, and returns their IDs in the order of their assignment.
func drainBacklog(t *testing.T, d *Dispatcher, n int) (ids []string) {
	t.Helper()
	ses := attach(t, d, "w", 50, "f")
	for len(ids) < n {
		var results []Result
		for _, a := range next(t, ses).Assign {
			if string(a.Payload) != a.TaskID {
				t.Fatalf("task %s has the payload %q", a.TaskID, a.Payload)
			}
			ids, results = append(ids, a.TaskID), append(results, Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token})
		}
		ses.Results(results)
	}
	synctest.Wait()
	if checkInvariants(t, d); d.Info().Counts != (Counts{Sessions: 1}) {
		t.Errorf("%+v are left", d.Info().Counts)
	}
	return ids
}

func warmTasks(d *Dispatcher) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Warm()
}

func TestBacklog_TenTimesTheTasks_StartReadsTheSame(t *testing.T) {
	var reads [2]string
	for i, n := range []int{200, 2000} {
		synctest.Test(t, func(t *testing.T) {
			m := memory.New()
			d := newBacklogStore(m).open(t)
			enqueueBacklog(t, d, n, nil)
			d.Close()
			s := newBacklogStore(m)
			d = s.open(t)
			synctest.Wait()
			reads[i] = fmt.Sprintf("%d rows, %d tasks in memory", s.rows.Load(), warmTasks(d))
			if calls := s.calls.Load(); calls > 5 { // two reads may or may not share a call
				t.Errorf("%d tasks need %d calls", n, calls)
			}
			if got := d.Info().Queued; got != n || warmTasks(d) > 2*testWindow {
				t.Fatalf("%d of %d tasks are counted after %s", got, n, reads[i])
			}
			if ids := drainBacklog(t, d, n); !slices.IsSorted(ids) {
				t.Errorf("the tasks ran in the order %v", ids)
			}
			if s.gets.Load() > 0 || s.pages.Load() > int64(n/3) {
				t.Errorf("%d payloads were read in %d pages and %d single calls", n, s.pages.Load(), s.gets.Load())
			}
		})
	}
	if reads[0] != reads[1] {
		t.Errorf("200 tasks need %s; 2,000 need %s", reads[0], reads[1])
	}
}

func TestBacklog_CallNamesAColdTask_FindsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newBacklogStore(memory.New()).open(t)
		enqueueBacklog(t, d, 200, nil)
		if d.Holds(backlogID(150)) {
			t.Fatal("the task is in memory")
		}
		if r, err := d.Task(t.Context(), backlogID(150)); err != nil || r.State != task.Queued || string(r.Payload) != r.ID {
			t.Errorf("Task returns %+v, %v", r, err)
		}
		if x, err := d.ExplainTask(t.Context(), backlogID(151)); err != nil || x.Position < 148 || x.Position > 154 {
			t.Errorf("ExplainTask returns %+v, %v", x, err)
		}
		if r, err := d.CancelTask(t.Context(), backlogID(152)); err != nil || r.State != task.Cancelled {
			t.Errorf("CancelTask returns %+v, %v", r, err)
		}
		if b := enqueue(d, backlogTask(backlogID(153), backlogID(153))); b.Err != nil || !b.Existed || b.State != task.Queued {
			t.Errorf("a repeat gives %+v", b)
		}
		if b := enqueue(d, backlogTask(backlogID(154), "other")); !errors.Is(b.Err, ErrIDConflict) {
			t.Errorf("another task with the ID gives %+v", b)
		}
		if _, err := d.RetryTask(t.Context(), backlogID(155), RetryOptions{}); !errors.Is(err, ErrNotFinished) {
			t.Errorf("RetryTask returns %v", err)
		}
		if _, err := d.CancelTask(t.Context(), "unknown"); !errors.Is(err, ErrTaskNotFound) {
			t.Errorf("CancelTask of an unknown task returns %v", err)
		}
		if err := d.SetFunctionLimits(t.Context(), "f", task.FunctionLimits{KeyOrder: task.StrictOrder}); !errors.Is(err, ErrColdBacklog) {
			t.Errorf("a key order gives %v", err)
		}
		waited := make(chan *task.Record, 1)
		go func() {
			r, _ := d.WaitTask(t.Context(), backlogID(156))
			waited <- r
		}()
		time.Sleep(10 * time.Second)
		if ids := drainBacklog(t, d, 199); !slices.IsSorted(ids) || slices.Contains(ids, backlogID(152)) {
			t.Errorf("the tasks ran in the order %v", ids)
		}
		if r := <-waited; r == nil || r.State != task.Succeeded {
			t.Errorf("WaitTask returns %+v", r)
		}
	})
}

func TestBacklog_WriteFailsWithARepeatAndANewTask_OnlyTheNewOneIsRemoved(t *testing.T) {
	for _, after := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newBacklogStore(memory.New())
			d := s.open(t)
			enqueueBacklog(t, d, 100, nil)
			fresh := func(n int) Enqueuing {
				ms := time.Now().UnixMilli()
				id := fmt.Sprintf("%08x-%04x-7000-8000-%012d", ms>>16, ms&0xffff, n)
				tk := backlogTask(id, id)
				tk.FreshID = true
				return Enqueuing{Task: tk}
			}
			acknowledged := fresh(1)
			mustEnqueue(t, d, acknowledged.Task)
			failWrites(s.Faulty, after)
			batch := []Enqueuing{acknowledged, fresh(2)}
			if d.Enqueue(t.Context(), batch); batch[0].Err == nil || batch[1].Err == nil {
				t.Fatalf("the results are %+v", batch)
			}
			s.Fail(nil)
			time.Sleep(5 * time.Second)
			if ids := drainBacklog(t, d, 101); ids[100] != acknowledged.Task.ID || stateIn(s.Faulty, batch[1].Task.ID) != task.None {
				t.Errorf("the last task was %s, and the refused one is %v", ids[100], stateIn(s.Faulty, batch[1].Task.ID))
			}
		})
	}
}

func TestBacklog_ReadsFail_CallsSaySoAndTheQueueGoesOnLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBacklogStore(memory.New())
		d := s.open(t)
		enqueueBacklog(t, d, 100, nil)
		s.unreadable.Store(true)
		if _, err := d.CancelTask(t.Context(), backlogID(90)); !errors.As(err, new(*StoreError)) {
			t.Errorf("CancelTask returns %v", err)
		}
		time.AfterFunc(3*time.Second, func() { s.unreadable.Store(false) })
		if ids := drainBacklog(t, d, 100); !slices.IsSorted(ids) {
			t.Errorf("the tasks ran in the order %v", ids)
		}
	})
}

func TestBacklog_PageOfPayloadsHangs_TheyAreReadOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBacklogStore(memory.New())
		d := s.open(t)
		enqueueBacklog(t, d, 200, nil)
		s.pagesHang.Store(true)
		began := time.Now()
		if drainBacklog(t, d, 200); s.pages.Load() != 1 || time.Since(began) != pageWait {
			t.Errorf("%d pages were asked for, and delayed the tasks by %v", s.pages.Load(), time.Since(began))
		}
	})
}

func TestBacklog_ColdTasksAreDueOrExpire_OnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBacklogStore(memory.New())
		d := s.open(t)
		began := time.Now()
		enqueueBacklog(t, d, 1000, func(i int, tk *task.Task) {
			if tk.Durable = new(*tk.Durable); i%2 == 0 {
				tk.Durable.RunAt = began.Add(time.Minute)
			} else if i > 600 {
				tk.Deadline = began.Add(2 * time.Minute)
			}
		})
		for _, step := range []struct {
			at                time.Duration
			queued, scheduled int
		}{{time.Minute - 1, 500, 500}, {time.Minute, 1000, 0}, {2*time.Minute - 1, 1000, 0}, {2 * time.Minute, 800, 0}} {
			time.Sleep(time.Until(began.Add(step.at)))
			synctest.Wait()
			if c := d.Info().Counts; c.Queued != step.queued || c.Scheduled != step.scheduled || warmTasks(d) > testWarm*3/4 {
				t.Fatalf("after %v: %+v with %d in memory", step.at, c, warmTasks(d))
			}
		}
		if got := stateIn(s.Faulty, backlogID(999)); got != task.Expired {
			t.Errorf("the last task is %v", got)
		}
		drainBacklog(t, d, 800)
	})
}

func TestBacklog_DeadlinesPassWhileNoBalancerRuns_ColdTasksGetTheGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBacklogStore(memory.New())
		d := s.open(t)
		enqueueBacklog(t, d, 1000, func(_ int, tk *task.Task) { tk.Deadline = time.Now().Add(time.Minute) })
		d.Close()
		time.Sleep(time.Hour)
		d = s.open(t)
		time.Sleep(30 * time.Second)
		if warmTasks(d) > testWarm/2 {
			t.Errorf("%d tasks are in memory", warmTasks(d))
		}
		if ids := drainBacklog(t, d, 1000); !slices.IsSorted(ids) {
			t.Errorf("the tasks ran in the order %v", ids)
		}
	})
}

// abandoned returns a store for a balancer that has adopted the node journal of one that enqueued n tasks.
func abandoned(t *testing.T, n int, cold bool, change func(int, *task.Task)) (adopter *Dispatcher, s *backlogStore, journal uint32) {
	first := newBacklogStore(memory.New())
	s = newBacklogStore(first.tasks.Share())
	adopter = s.open(t)
	o := Options{Store: first, Balance: balance.Options{Window: testWindow}}
	if cold {
		o.Cold = first
	}
	d := open(t, o)
	enqueueBacklog(t, d, n, change)
	d.Close()
	journals, _ := s.tasks.Beat(t.Context())
	i := slices.IndexFunc(journals, func(j task.JournalInfo) bool { return !j.Mine })
	if adopted, err := s.tasks.Adopt(t.Context(), journals[i]); !adopted || err != nil {
		t.Fatal(adopted, err)
	}
	return adopter, s, journals[i].ID
}

func TestAdopt_MoreTasksThanFitIntoMemory_AllRunInOrder(t *testing.T) {
	const n = 2500
	for _, cold := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			d, s, journal := abandoned(t, n, cold, nil)
			tasks, err := d.Adopt(t.Context(), journal)
			if tasks != n || err != nil || d.Info().Queued != n || warmTasks(d) > 3*testWindow || cold && s.rows.Load() > 3*testWindow {
				t.Fatalf("cold before: %v; %d tasks adopted, %d counted, %d read, %d in memory; %v", cold, tasks, d.Info().Queued, s.rows.Load(), warmTasks(d), err)
			}
			if ids := drainBacklog(t, d, n); !slices.IsSorted(ids) {
				t.Errorf("the tasks ran in the order %v", ids)
			}
		})
	}
}

func TestBacklog_StoreHasOnlyWarmTasks_StartMakesThemCold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBacklogStore(memory.New())
		d := open(t, Options{Store: s})
		enqueueBacklog(t, d, 1000, nil)
		d.Close()
		if d = s.open(t); warmTasks(d) > 3*testWindow || d.Info().Queued != 1000 {
			t.Fatalf("%d tasks are in memory, and %d counted", warmTasks(d), d.Info().Queued)
		}
		if ids := drainBacklog(t, d, 1000); !slices.IsSorted(ids) {
			t.Errorf("the tasks ran in the order %v", ids)
		}
	})
}

func TestCold_BoundedByDisk_LimitAppliesOnlyIfTasksMustFitIntoMemory(t *testing.T) {
	for _, kind := range []string{"alone", "no index"} {
		synctest.Test(t, func(t *testing.T) {
			s := newBacklogStore(memory.New())
			o := Options{Store: s, Cold: s, Balance: balance.Options{MaxDurableTasks: testWarm, MaxWarmTasks: testWarm, BoundedByDisk: true}}
			if kind == "no index" {
				o.Cold = nil
			}
			d := open(t, o)
			enqueueBacklog(t, d, testWarm, nil)
			more := []Enqueuing{{Task: backlogTask("more", "")}}
			if d.Enqueue(t.Context(), more); errors.As(more[0].Err, new(*QueueFullError)) == (kind == "alone") {
				t.Errorf("%s: the task beyond the limit got %v", kind, more[0].Err)
			}
		})
	}
}

func TestCold_MemoryIsFullOfTasksThatStayWarm_BacklogIsStillReadInPages(t *testing.T) {
	const warm, backlog = 4000, 600
	synctest.Test(t, func(t *testing.T) {
		s := newBacklogStore(memory.New())
		d := open(t, Options{Store: s, Cold: s, Contents: s, Balance: balance.Options{MaxWarmTasks: warm}})
		d.SetFileLimits(map[string]task.FunctionLimits{"g": {KeyOrder: task.StrictOrder}})
		enqueueBacklog(t, d, warm, func(i int, tk *task.Task) { tk.ID, tk.Function, tk.Key = "g"+tk.ID, "g", fmt.Sprint(i) })
		enqueueBacklog(t, d, backlog, nil)
		s.calls.Store(0)
		ses := attach(t, d, "w", 1, "f")
		for range backlog {
			answer(ses, assigned(t, ses), "")
		}
		if reads := s.calls.Load(); reads == 0 || reads > backlog/20 {
			t.Errorf("%d tasks took %d reads", backlog, reads)
		}
	})
}
