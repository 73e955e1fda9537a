package server

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func declined(names ...string) (all []*pb.StepFailure) {
	for _, name := range names {
		all = append(all, &pb.StepFailure{Name: name, ErrorType: "Declined", Message: "no funds", Tries: 2})
	}
	return all
}

// catch reports failed steps with a record of the journal.
func (h *handler) catch(names ...string) {
	h.Helper()
	h.must(&pb.Save{Journal: []byte("record"), FailedSteps: declined(names...)})
}

// answer ends the attempt.
func (h *handler) answer(r *pb.TaskResult) {
	h.Helper()
	r.TaskId, r.Attempt, r.Token = h.w.Task.GetTaskId(), h.w.Task.GetAttempt(), h.w.Task.GetToken()
	h.w.Frame(&pb.WorkRequest{TaskResults: []*pb.TaskResult{r}})
}

// revise replaces the journal, gives the task back, and waits for the next attempt.
func (h *handler) revise(repeated ...string) {
	h.Helper()
	h.answer(&pb.TaskResult{
		Failure: &pb.Failure{Reason: "CANCELLED", Retry: true},
		Journal: []byte("rest"), ReplacesJournal: true, RepeatedSteps: repeated,
	})
	h.resume()
}

func (h *handler) repeat(all bool, names ...string) error {
	req := &pb.RetryTaskRequest{TaskId: "t", RepeatFailed: all, RepeatSteps: names}
	_, err := pb.NewTaskServiceClient(h.holder.conn).RetryTask(h.Context(), req)
	return err
}

// wantFailed checks the failed steps of the task. Those that are not kept are in parentheses.
func (h *handler) wantFailed(want string) {
	h.Helper()
	var names []string
	for _, f := range h.get("t").GetFailedSteps() {
		if f.GetKept() {
			names = append(names, f.GetName())
		} else {
			names = append(names, "("+f.GetName()+")")
		}
	}
	h.want(strings.Join(names, " "), want)
}

func (h *handler) wantRepeat(want string) {
	h.Helper()
	h.want(fmt.Sprint(h.w.Task.GetRepeatFailed(), h.w.Task.GetRepeatSteps()), want)
}

// enqueueAnew deletes the finished task, and waits for a new one of its ID.
func (h *handler) enqueueAnew() {
	h.Helper()
	h.want(h.holder.DeleteTask(h.Context(), "t"), "<nil>")
	time.Sleep(time.Microsecond) // a simulated clock would stand still
	_, err := h.holder.Enqueue(h.Context(), client.DurableTask{ID: "t", Function: "f"})
	h.want(err, "<nil>")
	h.resume()
}

func TestFailedSteps_AreKeptUntilSomethingRepeatsThem(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		seed := h.w.Task.GetKeySeed()
		h.catch("a", "b", "c", "d")
		h.step("a", nil)
		h.catch("e")
		h.step("last", nil)
		h.revise("b")
		h.fail("")
		h.wantFailed("(a) (b) c d e")
		h.wantRefusal(h.repeat(false, "typo"), "STEP_NOT_FOUND", "c, d, e")
		h.wantRefusal(h.repeat(false, "last"), "STEP_NOT_FOUND", "--from last")
		h.wantRefusal(h.repeat(false, ""), "INVALID_STEP", "give the name")
		h.wantRefusal(h.repeat(false, slices.Repeat([]string{"c"}, 101)...), "INVALID_STEP", "at most 100")
		h.wantRefusal(h.retry("e"), "STEP_NOT_FOUND", `t --repeat e" (forgets kept failures: e)`)
		h.wantRefusal(h.retry("e"), "STEP_NOT_FOUND", `--from last --repeat e" (repeats`)

		h.want(h.repeat(false, "c"), "<nil>")
		h.resume()
		h.fail("") // before the worker has applied it
		h.want(h.repeat(false, "b"), "<nil>")
		h.resume()
		h.wantRepeat("false [b c]")
		h.revise()
		h.wantRepeat("false []")
		h.want(bytes.Equal(h.w.Task.GetKeySeed(), seed), "true")
		h.fail("")
		h.wantFailed("(a) (b) (c) d e")

		h.want(h.retry("last"), "<nil>")
		h.resume()
		h.fail("")
		h.wantFailed("(a) (b) (c) d e")

		h.want(h.repeat(true), "<nil>")
		h.resume()
		h.wantRepeat("true []")
		h.revise()
		h.catch("c")
		h.wantFailed("(a) (b) (d) (e) c")
	})
}

func TestFailedSteps_BesideASuccess_AreBoundedAndEndWithTheTask(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		names := make([]string, 10_000)
		for i := range names {
			names[i] = fmt.Sprint("pay/", i)
		}
		failed := declined(names...)
		failed[0].Message = strings.Repeat("€", 1000)
		failed[1].Name, failed[1].ErrorType = failed[0].GetMessage(), failed[0].GetMessage()
		h.answer(&pb.TaskResult{FailedSteps: failed, RepeatedSteps: names})
		ended := h.awaitEnd("t").GetFinishTime().AsTime()
		all := h.get("t").GetFailedSteps()
		h.want([]int{len(all), len(all[1].GetName()), len(all[1].GetErrorType())}, "[1000 126 126]")
		f := all[0]
		h.want([]any{f.GetName(), f.GetErrorType(), len(f.GetMessage()), f.GetTries()}, "[pay/0 Declined 255 2]")
		h.want([]any{f.GetAttempt(), f.GetFailTime().AsTime().Equal(ended.Truncate(time.Microsecond))}, "[1 true]")
		h.enqueueAnew()
		h.catch("new")
		h.wantFailed("new")
	})
}

func TestRepeat_OlderWorker_GetsNoSuchTaskAndMayHaveUnknownFailures(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		reconnect := func(older bool) {
			h.w.Disconnect()
			h.w.Task, h.w.NoRepeats = nil, older
			h.w.Connect(h.at.conn)
		}
		h.fail("")
		h.wantRefusal(h.repeat(false, "charge"), "STEP_NOT_FOUND", "no failed step")
		reconnect(true)
		h.want(h.repeat(true), "<nil>") // without a journal, any worker will do
		h.resume()
		h.catch()
		h.fail("")
		h.want(h.repeat(false, "charge"), "<nil>")
		time.Sleep(2 * time.Second)
		x, _ := h.door.Explain(h.Context(), "t")
		h.want([]any{x.State, h.at != h.holder || strings.Contains(x.Text, "can't repeat")}, "[QUEUED true]")
		reconnect(false)
		h.resume()
		h.wantRepeat("false [charge]")
		h.revise()
		h.fail("")
		h.want(h.repeat(false, "also unreported"), "<nil>")
	})
}

func TestKeySeed_ChangesOnlyWithARetryFromANameOrANewTask(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		numbers := map[string]int{"": 0}
		number := func() int {
			seed := string(h.w.Task.GetKeySeed())
			if _, known := numbers[seed]; !known {
				numbers[seed] = len(numbers)
			}
			return numbers[seed]
		}
		afterRetry := func(from string) int {
			h.fail("charge")
			h.want(h.retry(from), "<nil>")
			h.resume()
			return number()
		}
		h.want([]int{number(), afterRetry(""), afterRetry("charge"), afterRetry("")}, "[1 1 2 2]")
		h.step("reserve", nil)
		h.want([]int{afterRetry(""), afterRetry("reserve"), afterRetry("")}, "[2 3 3]")
		h.fail("")
		h.enqueueAnew()
		h.want(number(), "4")
	})
}

func TestRepeat_FunctionHasItsHomeElsewhere_ReachesTheWorker(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		h := &handler{outputScene: &outputScene{T: t, holder: a, door: b, at: a}}
		limits := admin.FunctionLimits{MaxRunning: 1, Scope: admin.ScopeCluster}
		h.want(admin.New(a.Client).SetFunctionLimits(t.Context(), "f", limits), "<nil>")
		testkit.Eventually(t, "the function has a home", func() bool {
			return len(a.s.dispatch.Homes())+len(b.s.dispatch.Homes()) == 2
		})
		if b.s.dispatch.Homes()["f"].Here { // without a link, only the home's workers get its tasks
			a, b = b, a
			h.holder, h.door, h.at = a, b, a
		}
		h.run()
		h.catch("charge")
		h.holder = b
		for want, names := range map[string][]string{"true []": nil, "false [charge]": {"charge"}} {
			h.fail("")
			h.want(h.repeat(names == nil, names...), "<nil>")
			h.resume()
			h.wantRepeat(want)
			h.revise()
		}
	})
}

func TestFailedSteps_ResultGoesToAnotherBalancer_AreStored(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		h := &handler{outputScene: &outputScene{T: t, holder: a, door: b, at: a}}
		h.run()
		h.w.Disconnect()
		h.w.Connect(b.conn)
		h.answer(&pb.TaskResult{FailedSteps: declined("mail")})
		h.awaitEnd("t")
		h.wantFailed("mail")
	})
}
