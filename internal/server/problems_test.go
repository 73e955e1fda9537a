package server

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob/blobtest"
	"reparto/internal/blob/file"
	"reparto/internal/cli/commands"
	"reparto/internal/core/balance"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/forward"
	"reparto/worker"
)

func (b *linked) enqueueJob(t client.DurableTask) {
	b.t.Helper()
	if _, err := b.Enqueue(b.t.Context(), t); err != nil {
		b.t.Fatal(err)
	}
}

// doneAfter returns a handler with the result that submit expects.
func doneAfter(d time.Duration) worker.Handler {
	return func(context.Context, worker.Task) ([]byte, error) {
		time.Sleep(d)
		return []byte("done"), nil
	}
}

func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("want %q in: %.3000s", text, got)
		}
	}
}

func TestProblems_LastWorkerHasLeft_TheFunctionStaysKnownWhileCallsAreRefused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		leave := b.work(worker.Handlers{"f": doneAfter(0)}, 1)
		b.submit("f", 3)()
		leave()
		time.Sleep(time.Hour)
		b.wantListed()
		for i := range 60 {
			for _, function := range []string{"f", fmt.Sprint("made-up-", i)} {
				if _, err := b.Submit(t.Context(), client.Task{Function: function, FailFast: true}); err == nil {
					t.Fatal("a call has succeeded")
				}
			}
			time.Sleep(time.Second)
		}

		b.wantListed(problem.Unserved)
		wantTexts(t, b.page("/console/", "en"), "No worker offers f, so its calls are lost; the worker ")
		wantTexts(t, b.page("/console/function?name=f", "en"), "Refused 100 %", "NO_WORKER Refused 60", "Succeeded 3")
		wantTexts(t, b.page("/metrics", ""), `reparto_pool_problems{function="f",kind="unserved"} 1`)
		wantTexts(t, b.log.String(), `so its calls are lost" function=f`)
		b.workAs("new", taking(0), 1)
		b.wantListed()
	})
}

func TestProblems_TwiceTheLoadWithoutTimeouts_IsAGrowingQueueUntilWorkersAreAdded(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.workAs("w", doneAfter(time.Second), 4)
		var succeeded []func()
		for range 50 {
			succeeded = append(succeeded, b.submit("f", 8))
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second / 2) // no task ends then
		wantTexts(t, b.wantListed(problem.QueueGrowing)[0].GetProblem(), "the queue of f keeps growing", "tasks that wait: 196")
		b.workAs("more", doneAfter(time.Second), 200)
		for _, wait := range succeeded {
			wait()
		}
		b.wantListed()
	})
}

func TestProblems_WorkersRunEightOfTheirSlotsAtOnce_TheCommandHasAboutThatNumber(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		for i := range 2 {
			inside := make(chan struct{}, 8)
			b.workAs(fmt.Sprint("w", i), func(ctx context.Context, task worker.Task) ([]byte, error) {
				select {
				case inside <- struct{}{}:
					defer func() { <-inside }()
					return taking(2*time.Second)(ctx, task)
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}, 512)
		}
		calls := b.callEvery(61 * time.Millisecond) // twice the 480 calls that they finish in a minute
		time.Sleep(time.Minute)

		b.command(b.wantListed(problem.TooManySlots)[0].GetArguments()...)
		time.Sleep(30 * time.Second)
		limits, _, err := admin.New(b.Client).FunctionLimits(t.Context(), "f")
		if succeeded, _ := calls.nextMinute(); err != nil || succeeded < 380 || limits.MaxRunning > 32 {
			t.Errorf("with max-running %d, %d calls have succeeded in a minute; %v", limits.MaxRunning, succeeded, err)
		}
	})
}

func TestProblems_LimitRefusesCalls_IsOneOnlyIfThatLasts(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.workAs("w", taking(0), 4)
		b.setLimits(admin.FunctionLimits{Rate: admin.Rate{Count: 1, Per: time.Second}, OnLimit: admin.Refuse})
		for range 100 {
			_, _ = b.Submit(t.Context(), client.Task{Function: "f"}) // most are refused
		}
		for range 20 {
			b.wantListed()
			time.Sleep(time.Second)
		}
		calls := b.callEvery(101 * time.Millisecond)
		time.Sleep(30 * time.Second)

		p := b.wantListed(problem.Refusing)[0]
		wantTexts(t, p.GetErrors()[0].GetLast().GetReason(), "RATE_LIMITED")
		wantTexts(t, b.command(p.GetArguments()...), "refuse")
		_ = calls.stop()
		time.Sleep(15 * time.Second)
		b.wantListed()
	})
}

func TestProblems_JobsLackAWorker_AreNamedOnlyIfThatLasts(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.enqueueJob(client.DurableTask{ID: "later", Function: "not-due", Delay: time.Hour})
		for range 3 { // deploys
			b.enqueueJob(client.DurableTask{Function: "f"})
			time.Sleep(25 * time.Second)
			b.wantListed()
			leave := b.work(worker.Handlers{"f": taking(0)}, 1)
			time.Sleep(10 * time.Second)
			leave()
		}
		b.enqueueJob(client.DurableTask{ID: "orphan", Function: "f"})
		time.Sleep(15 * time.Minute)

		b.wantListed(problem.NoWorker)
		if n := strings.Count(b.log.String(), `no worker offers" function=f task_id=orphan count=1`); n != 2 {
			t.Errorf("the log has it %d times:\n%s", n, b.log)
		}
	})
}

func TestProblems_AllWorkersHavePaused_IsNamedUntilOneResumes(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, server := at.observed(Options{}), new(forward.Readiness)
		server.SetPaused(true)
		testkit.Background(t, func(ctx context.Context) error {
			return worker.Run(forward.WithReadiness(ctx, server), b.conn, worker.Handlers{"f": taking(0)}, worker.Options{})
		})
		time.Sleep(time.Minute)
		b.wantListed()
		b.enqueueJob(client.DurableTask{Function: "f"})
		time.Sleep(time.Minute)
		b.wantListed(problem.NoWorker)
		wantTexts(t, b.page("/console/", "en"), "The workers of f have paused")
		wantTexts(t, b.page("/console/workers", "en"), " paused ")

		if _, err := b.Submit(t.Context(), client.Task{Function: "f", FailFast: true}); err == nil {
			t.Fatal("a call has succeeded")
		}
		time.Sleep(20 * time.Second)
		b.wantListed(problem.Unserved)
		wantTexts(t, b.page("/console/", "en"), "The workers of f have paused, so its calls are lost", "See in their logs")
		server.SetPaused(false)
		time.Sleep(time.Second)
		b.wantListed()

		b.enqueueJob(client.DurableTask{Function: "/http/llm"})
		time.Sleep(time.Minute)
		wantTexts(t, b.page("/console/", "en"), "a worker with --forward llm=URL")
	})
}

func TestProblems_TaskIsTooLargeForAllWorkers_IsNamed(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{Dispatch: dispatch.Options{Balance: balance.Options{FitWait: time.Hour}}})
		testkit.Background(t, func(ctx context.Context) error {
			return worker.Run(ctx, b.conn, worker.Handlers{"f": taking(0)}, worker.Options{MaxPayload: 3})
		})
		leave := b.work(worker.Handlers{"f": taking(0)}, 1) // the task waits for the return of such a worker
		time.Sleep(time.Second)
		leave()
		b.enqueueJob(client.DurableTask{ID: "big", Function: "f", Payload: make([]byte, 20)})
		time.Sleep(40 * time.Second)
		b.wantListed(problem.Oversized)
		wantTexts(t, b.log.String(), `payload of its size" function=f task_id=big bytes=20 limit=3 do="start a worker that accepts more`)
	})
}

func TestProblems_AnotherFunctionHoldsAllSlots_IsNamed(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.work(worker.Handlers{"pdf": taking(2 * time.Minute), "mail": taking(0)}, 1)
		b.enqueueJob(client.DurableTask{Function: "pdf"})
		time.Sleep(time.Second)
		b.enqueueJob(client.DurableTask{Function: "mail"})
		time.Sleep(time.Minute)
		wantTexts(t, b.wantListed(problem.LongWait)[0].GetProblem(), "the workers of mail are behind", "pdf holds their slots")
		time.Sleep(time.Minute)
		b.wantListed()
	})
}

func TestProblems_HandlerIgnoresItsTimeout_IsNamedUntilItReturns(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		testkit.Background(t, func(ctx context.Context) error {
			o := worker.Options{ID: "w", Slots: 2, RetryWhileRunning: map[string]bool{"f": false}}
			return worker.Run(ctx, b.conn, worker.Handlers{"f": taking(time.Minute)}, o)
		})
		b.enqueueJob(client.DurableTask{ID: "job", Function: "f", AttemptTimeout: time.Second})
		time.Sleep(5 * time.Second)
		b.wantListed()
		time.Sleep(10 * time.Second)
		wantTexts(t, b.wantListed(problem.HungHandlers)[0].GetProblem(), "w: hung handlers hold 1 of 2 slots (f), and the task job waits")
		wantTexts(t, b.log.String(), `and its task waits for it" worker_id=w function=f task_id=job`)
		time.Sleep(time.Minute)
		b.wantListed()
	})
}

func TestProblems_JobsAndSchedulesInTrouble_ReachTheMetricsUnaskedAndTheirCommandsRun(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.work(worker.Handlers{
			"bad": func(context.Context, worker.Task) ([]byte, error) { return nil, worker.Fail("BUG", errors.New("no")) },
			"flaky": func(context.Context, worker.Task) ([]byte, error) {
				return nil, worker.Retry(errors.New("the bank is down"), time.Hour)
			},
			"slow": taking(5 * time.Minute),
		}, 4)
		b.enqueueJob(client.DurableTask{Function: "flaky"})
		b.command("schedule", "put", "nightly", "--every", "24h", "--function", "bad")
		b.command("schedule", "trigger", "nightly")
		b.command("schedule", "put", "often", "--every", "20s", "--function", "slow")
		time.Sleep(3 * time.Minute)
		wantTexts(t, b.page("/metrics", ""), `kind="tasks_failed",severity="severe"} 1`, `kind="schedule_skipping",severity="minor"} 1`)

		all := b.wantListed(problem.TasksFailed, problem.Retrying, problem.ScheduleFailing, problem.ScheduleSkipping)
		wantTexts(t, b.page("/console/", "en"), "bad: 1 failed task in the last hour", "the bank is down",
			"nightly: the last run failed.", "runs skipped (an earlier run had not ended)")
		wantTexts(t, b.command(all[0].GetArguments()...), all[0].GetErrors()[0].GetTaskId())
		wantTexts(t, b.command(all[2].GetArguments()...), "nightly")
		wantTexts(t, b.command(all[3].GetArguments()...), "often")

		b.command("schedule", "pause", "often")
		b.command("schedule", "pause", "nightly")
		time.Sleep(70 * time.Minute)
		wantTexts(t, b.page("/metrics", ""), `kind="tasks_failed",severity="severe"} 0`, `kind="schedule_failing",severity="severe"} 0`)
	})
}

func TestProblems_TwoBalancers_ListSharedOnesOnceAndNameTheOthers(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		b.workAs("w", func(context.Context, worker.Task) ([]byte, error) { return nil, worker.Fail("BUG", errors.New("no")) }, 1)
		time.Sleep(time.Minute)
		if p := b.wantListed(problem.NoWorkersHere)[0]; p.GetNode() != "a" {
			t.Errorf("the problem is %v", p)
		}
		a.enqueueJob(client.DurableTask{Function: "f"})
		a.enqueueJob(client.DurableTask{Function: "renamed"})
		b.enqueueJob(client.DurableTask{Function: "f"})
		time.Sleep(time.Minute)

		for _, asked := range []*linked{a, b} {
			var got []string
			for _, p := range asked.wantListed(problem.Stranded, problem.NoWorker, problem.TasksFailed) {
				got = append(got, p.GetFunction()+" at "+p.GetNode())
			}
			wantTexts(t, strings.Join(got, ", ")+".", "f at a, renamed at a, f at .")
		}
		own, err := pb.NewAdminServiceClient(b.conn).ListProblems(t.Context(), &pb.ListProblemsRequest{})
		if err != nil || len(own.GetProblems()) != 1 || len(own.GetCoverage().GetUnaskedNodes()) != 1 {
			t.Errorf("b alone reports %v, %v", own, err)
		}
	})
}

func TestProblems_WorkersAreBusyAtALinkedBalancer_TasksLackNoWorker(t *testing.T) {
	simulate(t, func(_ *testing.T, at *site) {
		a, b := at.linked("a", Options{}), at.linked("b", Options{})
		b.workAs("w", taking(time.Minute), 1)
		a.meet("f")
		for range 2 {
			a.enqueueJob(client.DurableTask{Function: "f"})
		}
		time.Sleep(50 * time.Second)
		a.wantListed(problem.LongWait)
		time.Sleep(2 * time.Minute)
	})
}

// runPasted runs a command line with the words that a shell makes of it.
func runPasted(t *testing.T, line string) string {
	t.Helper()
	words, err := exec.CommandContext(t.Context(), "sh", "-c", `reparto() { printf '%s\n' "$@"; }; `+line).Output()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	args := strings.Split(strings.TrimSuffix(string(words), "\n"), "\n")
	if code := commands.Run(t.Context(), args, strings.NewReader(""), &out, &out); code != 0 {
		t.Fatalf("%s has ended with %d: %s", line, code, &out)
	}
	return out.String()
}

func TestProblems_CommandsOfDoctorAndConsole_WorkAsPasted(t *testing.T) {
	t.Parallel()
	b := namedBalancer(t, "a", Options{HTTP: HTTP{Address: "127.0.0.1:0"}})
	balancer := " --balancer " + b.s.Addr().String()
	b.enqueueJob(client.DurableTask{Function: "-f"})
	for reader, read := range map[string]func() string{
		"doctor": func() string { return runPasted(t, "reparto doctor --largest -1"+balancer) },
		"console": func() string {
			_, page := b.request("GET", "/console/", nil)
			return page
		},
	} {
		runPasted(t, "reparto pause"+balancer+" -- -f")
		advised := regexp.MustCompile(`reparto resume[^"<]*`).FindString(read())
		if advised == "" {
			t.Fatalf("%s advises no command: %s", reader, read())
		}
		runPasted(t, advised)
		if strings.Contains(read(), "is paused") {
			t.Errorf("%s has not resumed the function", advised)
		}
	}
}

func TestProblems_ObjectsOfAnotherStore_AreDeletedByTheirCommand(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	location, uploads := "file:"+dir, httptest.NewUnstartedServer(nil)
	store, err := file.Open(dir, "http://"+uploads.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	uploads.Config.Handler = store
	uploads.Start()
	blobtest.Store(t.Context(), t, store, "2001-09-09/old/owner-3b9aca00-"+strings.Repeat("A", 26), "content")
	uploads.Close()
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	b := startBlobs(t, Options{Store: "file:" + t.TempDir(), Blobs: Blobs{Location: location}})
	examine := func() string { return runPasted(t, "reparto doctor --largest -1 --balancer "+b.Addr().String()) }
	var advice []string
	testkit.Eventually(t, "doctor names the object", func() bool {
		advice = regexp.MustCompile(`warn +blobs .* 1, with 7 bytes.*"(reparto .*)"`).FindStringSubmatch(examine())
		return advice != nil
	})
	runPasted(t, advice[1])
	if report := examine(); strings.Contains(report, "another store") {
		t.Errorf("after %s: %s", advice[1], report)
	}
	b.wantObjects(t, 0, 0)
}

func TestDoctor_WholeRun_CountsAsNoRefusalAndLeavesNoProblem(t *testing.T) {
	t.Parallel()
	b := namedBalancer(t, "a", Options{HTTP: HTTP{Address: "127.0.0.1:0"}})
	runPasted(t, "reparto doctor --idle 1ms --balancer "+b.s.Addr().String())
	if calls, tasks := b.s.services.RefusalCounts(); len(calls)+len(tasks) > 0 {
		t.Errorf("the refusals are %v and %v", calls, tasks)
	}
	var page string
	testkit.Eventually(t, "the function of doctor's worker is no longer listed", func() bool {
		_, page = b.request("GET", "/console/", nil)
		return !strings.Contains(page, "doctor-")
	})
	wantTexts(t, page, "No problems found")
}
