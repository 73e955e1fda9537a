package dispatch

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

func alwaysAfter(id string, after ...string) task.Task {
	t := dependent(id, after...)
	t.Durable.After.Always = true
	return t
}

func ofFunction(function string, t task.Task) task.Task {
	t.Function = function
	return t
}

// failNode fails the next task of a function with a worker of its own.
func failNode(t *testing.T, d *Dispatcher, function, message string) {
	t.Helper()
	ses, err := d.attach(Registration{Slots: 1, Functions: []string{function}, Notes: true})
	if err != nil {
		t.Fatal(err)
	}
	ses.Results([]Result{{Token: assigned(t, ses).Token, Failure: &task.Failure{Reason: "BAD", Message: message}}})
	synctest.Wait()
	ses.Detach(ErrLeft)
}

func retryNode(t *testing.T, d *Dispatcher, id string) {
	t.Helper()
	if _, err := d.RetryTask(t.Context(), id, RetryOptions{}); err != nil {
		t.Fatal(err)
	}
}

func TestAfter_FailedDependencyIsRetried_JoinWaitsForItsNewOutcome(t *testing.T) {
	for _, ranBefore := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := open(t, Options{Store: memory.New()})
			enqueueGraph(t, d, dependent("page"), alwaysAfter("book", "page"))
			failNode(t, d, "page", "")
			if ranBefore {
				failNode(t, d, "book", "")
				retryNode(t, d, "book")
			}
			retryNode(t, d, "page")
			ses, _ := d.attach(Registration{Slots: 1, Functions: []string{"book"}, Notes: true})
			synctest.Wait()
			if r, _ := d.Task(t.Context(), "book"); !r.Waiting() {
				t.Fatalf("the join is %v while its dependency is queued", r.State)
			}
			runNode(t, d, "page")
			a := assigned(t, ses)
			wantInputs(t, a, "page")
			answer(ses, a, "")
			synctest.Wait()
			ses.Detach(ErrLeft)
			checkEmpty(t, d)
		})
	}
}

func TestAfter_FailureIsKeptLonger_SoAreTheTasksThatItCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: memory.New()})
		charge := dependent("charge")
		charge.Durable.FailedRetention = 2 * time.Hour
		enqueueGraph(t, d, charge, dependent("ship", "charge"), dependent("invoice", "ship"))
		failNode(t, d, "charge", "")
		time.Sleep(90 * time.Minute)
		wantCause(t, d, "invoice", "charge", "BAD")
	})
}

func TestAfter_MessagesOfFailuresExceedTheLimit_AreCutAndTheJoinRuns(t *testing.T) {
	for omit, n := range map[bool]int{false: 20, true: 200} {
		synctest.Test(t, func(t *testing.T) {
			d := open(t, Options{Store: memory.New(), MaxPayload: 4096})
			var ids []string
			for i := range n {
				ids = append(ids, fmt.Sprint("page-", i))
				enqueueGraph(t, d, ofFunction("page", dependent(ids[i])))
			}
			join := alwaysAfter("book", ids...)
			join.Durable.After.OmitResults = omit
			enqueueGraph(t, d, join)
			ses, _ := d.attach(Registration{Slots: 1, Functions: []string{"page"}})
			for range n {
				ses.Results([]Result{{Token: assigned(t, ses).Token, Failure: &task.Failure{Reason: "BAD", Message: strings.Repeat("x", 2000)}}})
			}
			synctest.Wait()
			if r, _ := d.Task(t.Context(), "book"); r.State != task.Queued {
				t.Fatalf("the join is %v", r.State)
			}
			a := runNode(t, d, "book")
			if len(a.Inputs) != n || !omit && (InputBytes(a.Inputs) > 4096 || a.Inputs[0].Failure.Message == "") {
				t.Errorf("%d inputs of %d bytes", len(a.Inputs), InputBytes(a.Inputs))
			}
		})
	}
}

// unindexed is a store that does not lead from a task to its dependents.
type unindexed struct{ Store }

func (unindexed) Dependents(context.Context, task.EdgeQuery) ([]task.Edge, error) {
	return nil, task.ErrNoEdges
}

func TestAfter_RetryWouldCloseACycleThroughAnotherFunction_TaskKeepsItsPlace(t *testing.T) {
	for _, store := range []Store{memory.New(), unindexed{memory.New()}} {
		synctest.Test(t, func(t *testing.T) {
			d := open(t, Options{Store: store, FileLimits: map[string]task.FunctionLimits{"step": {KeyOrder: task.StrictOrder}}})
			enqueueGraph(t, d, ofFunction("step", dependent("first")), dependent("between", "first"), ofFunction("step", dependent("last", "between")))
			time.Sleep(time.Minute)
			if r, _ := d.Task(t.Context(), "last"); !r.Waiting() {
				t.Fatalf("without a cycle, last is %v", r.State)
			}
			_ = d.FreezeTasks(t.Context(), []task.Record{{Task: task.Task{ID: "between"}}}) // so it misses the failure
			failNode(t, d, "step", "")
			retryNode(t, d, "first")
			time.Sleep(5 * time.Second)
			if a := runNode(t, d, "step"); a.TaskID != "first" {
				t.Errorf("%s runs", a.TaskID)
			}
			if _, blind := store.(unindexed); blind { // the wait is given up instead
				wantCause(t, d, "last", "between", "DEPENDENCY_MISSING")
				return
			}
			time.Sleep(FreezeTime)
			runNode(t, d, "between")
			wantInputs(t, runNode(t, d, "step"), "between")
		})
	}
}

func TestAfter_RetryWouldCloseACycleInAnyLine_TaskKeepsItsPlace(t *testing.T) {
	for _, limits := range []task.FunctionLimits{{OnLimit: task.KeepFirst}, {KeyDebounce: time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			d := open(t, Options{Store: memory.New(), FileLimits: map[string]task.FunctionLimits{"step": limits}})
			enqueueGraph(t, d, ofFunction("step", dependent("first")), dependent("between", "first"), ofFunction("step", dependent("last", "between")))
			_ = d.FreezeTasks(t.Context(), []task.Record{{Task: task.Task{ID: "between"}}}) // so it misses the failure
			time.Sleep(time.Second)
			failNode(t, d, "step", "")
			retryNode(t, d, "first")
			time.Sleep(5 * time.Second)
			if a := runNode(t, d, "step"); a.TaskID != "first" {
				t.Errorf("%s runs", a.TaskID)
			}
			time.Sleep(FreezeTime)
			runNode(t, d, "between")
			wantInputs(t, runNode(t, d, "step"), "between")
		})
	}
}

func TestAfter_OlderTaskOfItsKeyIsCancelledByItsDependency_HeldTaskStartsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: memory.New(), FileLimits: keepLatest})
		enqueueGraph(t, d, dependent("page"), ofFunction("f", dependent("old", "page")))
		ses := attach(t, d, "w", 1, "f")
		submit(t, d, newClient(), 1, newTask("f", "new"))
		failNode(t, d, "page", "")
		checkInvariants(t, d)
		began := time.Now()
		if a := assigned(t, ses); string(a.Payload) != "new" || time.Since(began) > 0 {
			t.Errorf("%q starts after %v", a.Payload, time.Since(began))
		}
	})
}

func TestFreezeTasks_OthersAreCancelled_FrozenOnesStartOnlyAfterTheFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: memory.New(), FileLimits: map[string]task.FunctionLimits{"step": {KeyOrder: task.StrictOrder}}})
		enqueueGraph(t, d, ofFunction("step", dependent("first")), ofFunction("step", dependent("second")), alwaysAfter("join", "first"))
		frozen := []task.Record{{Task: task.Task{ID: "second"}}, {Task: task.Task{ID: "join"}}}
		_ = d.FreezeTasks(t.Context(), frozen)
		if _, err := d.CancelTask(t.Context(), "first"); err != nil {
			t.Fatal(err)
		}
		for _, want := range []task.State{task.Scheduled, task.Queued} {
			time.Sleep(FreezeTime - time.Second)
			for _, h := range frozen {
				if r, _ := d.Task(t.Context(), h.ID); r.State != want {
					t.Errorf("%s is %v, want %v", h.ID, r.State, want)
				}
			}
		}
	})
}

func TestAfter_SiblingSucceedsAfterTheFailure_OutlastsItsRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: memory.New()})
		good := dependent("good")
		good.Durable.Retention = time.Minute
		enqueueGraph(t, d, good, dependent("bad"), dependent("book", "bad", "good"))
		failNode(t, d, "bad", "")
		runNode(t, d, "good")
		r, _ := d.Task(t.Context(), "good")
		if needs, err := d.Needs(t.Context(), []task.Record{*r}, nil); err != nil || needs["good"] == nil {
			t.Errorf("needs: %v, %v", needs, err)
		}
		time.Sleep(5 * time.Minute)
		r, _ = d.Task(t.Context(), "book")
		if _, err := d.PlanRetry(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		retryNode(t, d, "bad")
		retryNode(t, d, "book")
		runNode(t, d, "bad")
		wantInputs(t, runNode(t, d, "book"), "bad", "good")
		time.Sleep(2 * needRecheck)
		if r, _ := d.get(t.Context(), "good"); r != nil {
			t.Error("the dependency is kept although no task needs it")
		}
	})
}

func TestAfter_LostWorkerReturnsWhileTheJoinWaitsAgain_DoesNotResumeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: memory.New()})
		enqueueGraph(t, d, dependent("page"), alwaysAfter("book", "page"))
		failNode(t, d, "page", "")
		worker := Registration{WorkerID: "w", Slots: 1, Functions: []string{"book"}, Notes: true}
		lost, _ := d.attach(worker)
		a := assigned(t, lost)
		retryNode(t, d, "page")
		lost.Detach(ErrLeft)
		_, _ = d.attach(Registration{WorkerID: "other", Slots: 1, Functions: []string{"book"}, Notes: true})
		time.Sleep(5 * time.Second)
		worker.Running = []Claim{{TaskID: "book", Attempt: a.Attempt, Token: a.Token}}
		_, _ = d.attach(worker)
		if r, _ := d.Task(t.Context(), "book"); !r.Waiting() {
			t.Errorf("the join is %v while its dependency is queued", r.State)
		}
		checkInvariants(t, d)
	})
}

// widest notes the most notes that one write has had.
type widest struct {
	Store
	notes *int
}

func (s widest) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	notes := 0
	for i := range changes {
		notes += len(changes[i].Notes)
	}
	*s.notes = max(*s.notes, notes)
	return s.Store.Write(ctx, changes)
}

func TestAfter_ManyWideJoinsInOneCall_AreWrittenInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notes := 0
		d := open(t, Options{Store: widest{memory.New(), &notes}})
		var pages, joins []task.Task
		var ids []string
		for i := range 200 {
			ids = append(ids, fmt.Sprint("page-", i))
			pages = append(pages, dependent(ids[i]))
		}
		for i := range 120 {
			joins = append(joins, dependent(fmt.Sprint("join-", i), ids...))
		}
		var batch []Enqueuing
		for _, one := range slices.Concat(pages, []task.Task{dependent("lost", "missing")}, joins, []task.Task{dependent("last", "lost")}) {
			batch = append(batch, Enqueuing{Task: one})
		}
		d.Enqueue(t.Context(), batch)
		for _, b := range batch {
			if refused := b.Task.ID == "lost" || b.Task.ID == "last"; refused != (b.Err != nil) {
				t.Errorf("%s: %v", b.Task.ID, b.Err)
			}
		}
		if d.Close(); notes > portionDependencies {
			t.Errorf("one write had %d notes", notes)
		}
	})
}
