//go:build unix

package compat

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/retentionmark"
)

const (
	scheduled = pb.TaskState_TASK_STATE_SCHEDULED
	queued    = pb.TaskState_TASK_STATE_QUEUED
	succeeded = pb.TaskState_TASK_STATE_SUCCEEDED
	failed    = pb.TaskState_TASK_STATE_FAILED
	expired   = pb.TaskState_TASK_STATE_EXPIRED
)

// write has a balancer store all that its version can store, and kills it. It leaves a fixture
// in dir, and returns the version of its format.
func write(t *testing.T, by programs, k kind, dir string) (version int) {
	t.Helper()
	location := k.create(t, dir)
	f := &filler{balancer: by.open(t, location, dir), report: newReport(), round: "early"}
	f.addTasks()
	// After a clean stop and a kill, each kind of task is both in the store's tables and in its log.
	stop(t, f.Process)
	f.balancer, f.round = by.open(t, location, dir, "--max-warm-tasks", "200"), "late"
	f.addTasks()
	f.addSettings()
	f.addSchedules()
	running := f.add(shop, f.detailed("running"))
	f.report.running = f.register(running.Function).next()
	f.addBacklog()
	f.report.contents = f.contents()
	f.Kill()
	f.report.save(t, dir)
	return k.save(t, by, location, dir)
}

// filler fills the store of a balancer, of the last release or of today.
type filler struct {
	*balancer
	report *report
	round  string // begins the IDs and functions of tasks
}

// content returns n bytes that are no text, and depend on the name.
func content(name string, n int) []byte {
	return bytes.Repeat([]byte("\x00\xff"+name), n)[:n]
}

// plain returns a task that is the only one of its function.
func (f *filler) plain(name string) *pb.EnqueueTask {
	name = f.round + "." + name
	return &pb.EnqueueTask{TaskId: name, Function: name, Payload: content(name, 20)}
}

// detailed is like plain, with a value for each option.
func (f *filler) detailed(name string) *pb.EnqueueTask {
	task := f.plain(name)
	task.Payload = content(name, 2000)
	task.Metadata = map[string]string{"name": name, "größe": "10 €", "empty": ""}
	task.Key, task.Priority, task.MaxAttempts = "tenant ñ", 2, 7
	task.Backoff = &pb.Backoff{Initial: durationpb.New(5 * time.Hour), Multiplier: 3, Maximum: durationpb.New(20 * time.Hour), Jitter: 0.01}
	task.AttemptTimeout, task.TimeToLive, task.Retention = durationpb.New(50*year), durationpb.New(95*year), durationpb.New(90*year)
	task.FailedRetention = durationpb.New(91 * year)
	task.OnFinish = &pb.Callback{Function: "notify", Metadata: map[string]string{"about": name}}
	return task
}

// delayed returns a task that starts in decades.
func (f *filler) delayed() *pb.EnqueueTask {
	task := f.detailed("delayed")
	task.Delay = durationpb.New(60 * year)
	return task
}

// add enqueues a task, and records the request.
func (f *filler) add(principal string, task *pb.EnqueueTask) *pb.EnqueueTask {
	f.t.Helper()
	answer := f.enqueue(principal, task)
	if answer.Error != nil {
		f.t.Fatalf("enqueue %s: %v", task.TaskId, answer.Error)
	}
	if task.TaskId != "" {
		requests := f.report.requests[principal]
		requests.Tasks = append(requests.Tasks, task)
	}
	return task
}

// run enqueues a task, answers its attempts, and waits for the state that follows.
func (f *filler) run(task *pb.EnqueueTask, state pb.TaskState, answers ...*pb.TaskResult) {
	f.t.Helper()
	f.add(shop, task)
	w := f.register(task.Function)
	defer w.leave()
	for _, answer := range answers {
		w.answer(w.next(), answer)
	}
	f.await(task.TaskId, state)
}

func failure(message string, retry bool) *pb.TaskResult {
	return &pb.TaskResult{Failure: &pb.Failure{
		Reason: "OUT_OF_PAPER", Message: message, Retry: retry,
		ErrorType: "printer.Größe", Stack: "print.go:7 größe\n\tmain.go:12", Step: "print",
	}}
}

func (f *filler) addTasks() {
	f.addWaitingTasks()
	f.addAttemptedTasks()
	f.addGraphs()
	f.addOutput()
	f.addRuns()
	f.addSignals()
	f.addLaterLife()
	f.addFailedSteps()
	f.addRepaired()
	f.addOverlapped()
	f.addBlobs()
}

func (f *filler) addBlobs() {
	for _, name := range []string{"blob-queued", "blob-succeeded"} {
		task := f.detailed(name)
		task.Payload = nil
		task.PayloadRef = f.upload(shop, &pb.PrepareUploadRequest{Function: task.Function, TaskId: task.TaskId}, content(name, 300<<10))
		f.add(shop, task)
	}
	w := f.register(f.plain("blob-succeeded").Function)
	defer w.leave()
	a := w.next()
	ref := f.upload(operator, &pb.PrepareUploadRequest{Function: a.Function, TaskId: a.TaskId, Result: true}, content("result", 400<<10))
	w.answer(a, &pb.TaskResult{ResultRef: ref})
	f.await(a.TaskId, succeeded)
}

// addBacklog adds so many queued and delayed tasks that most of them are cold.
func (f *filler) addBacklog() {
	for i := range 100 {
		task := f.plain(fmt.Sprint("backlog-", i))
		task.Function, task.Key = "backlog", "tenant"
		if i%10 == 9 {
			task.Delay = durationpb.New(60 * year)
		}
		f.add(shop, task)
	}
}

// addWaitingTasks adds the tasks that no worker has seen.
func (f *filler) addWaitingTasks() {
	f.add(shop, f.detailed("queued"))
	f.addUnique()
	f.add(billing, f.plain("of-billing"))
	f.add(shop, &pb.EnqueueTask{Function: "without-id"})
	f.add(shop, &pb.EnqueueTask{Function: "text", TaskId: f.round + ":text", OptionalText: &pb.EnqueueTask_Text{Text: "año"}})
	for _, size := range []int{20, 2000} { // as the SDKs send tasks without an ID
		f.add(shop, &pb.EnqueueTask{Function: "fresh", TaskId: uuid.NewV7().String(), FreshId: true, Payload: content("fresh", size)})
	}
	large := f.plain("large")
	large.Payload = content("large", 200<<10)
	f.add(shop, large)

	timed := f.plain("timed")
	timed.RunAt, timed.ExpireTime = timestamppb.New(time.Now().Add(60*year)), timestamppb.New(time.Now().Add(61*year))
	f.add(shop, f.delayed())
	f.add(billing, timed)

	must(f.tasks().CancelTask(f.as(shop), &pb.CancelTaskRequest{TaskId: f.add(shop, f.detailed("cancelled")).TaskId}))(f.t)
	late := f.plain("expired")
	late.TimeToLive = durationpb.New(time.Millisecond)
	f.await(f.add(shop, late).TaskId, expired)
}

// addJobWithDefaultRetention stores task.Durable.FailedRetentionIsMinimum. A balancer before 0.14.0 would take the
// mark for the job's own metadata.
func (f *filler) addJobWithDefaultRetention() {
	info := must(f.admin().GetServerInfo(f.as(operator), &pb.GetServerInfoRequest{}))(f.t)
	if !slices.Contains(info.GetFeatures(), "0.14") {
		return
	}
	job := f.plain("failed-job")
	job.FailedRetention, job.Metadata = durationpb.New(91*year), retentionmark.Marked(nil, 91*year)
	f.run(job, failed, failure("out of paper", false))
}

func (f *filler) addAttemptedTasks() {
	soon := &pb.Backoff{Initial: durationpb.New(time.Millisecond)}
	f.run(f.detailed("succeeded"), succeeded, &pb.TaskResult{Result: content("result", 20)})
	f.run(f.plain("empty-result"), succeeded, &pb.TaskResult{})
	f.run(f.plain("text-result"), succeeded, &pb.TaskResult{Result: []byte(`"Ada"`), ResultJsonString: true})
	f.run(f.plain("large-result"), succeeded, &pb.TaskResult{Result: content("result", 200<<10)})
	f.addJobWithDefaultRetention()
	f.run(f.detailed("failed"), failed, failure(strings.Repeat("é", 1500), false))

	third, exhausted, backoff := f.plain("third-attempt"), f.plain("exhausted"), f.plain("backoff")
	third.Backoff, third.MaxAttempts = soon, 3
	f.run(third, succeeded, failure("short", true), failure(strings.Repeat("long ", 400), true), &pb.TaskResult{Result: []byte("at last")})
	exhausted.Backoff, exhausted.MaxAttempts = soon, 2
	f.run(exhausted, failed, failure("first", true), failure("second", true))
	backoff.Backoff = &pb.Backoff{Initial: durationpb.New(20 * time.Minute), Maximum: durationpb.New(time.Hour)}
	f.run(backoff, scheduled, failure("later", true))

	retried := f.plain("retried")
	f.run(retried, failed, failure("by hand", false))
	f.awaitNoWorkers()
	must(f.tasks().RetryTask(f.as(shop), &pb.RetryTaskRequest{TaskId: retried.TaskId}))(f.t)

	lost := f.plain("lost")
	lost.Backoff = soon
	w := f.register(f.add(shop, lost).Function)
	w.next()
	defer w.leave()
	successor, leave := context.WithCancel(f.as(operator)) // a worker that returns without its task has lost it
	defer leave()
	testkit.Register(successor, f.t, f.conn, &pb.Register{WorkerId: "worker-" + lost.Function, Functions: []string{"none"}, Slots: 1})
	f.await(lost.TaskId, queued)
}

// addGraphs adds tasks with dependencies in each of their states.
func (f *filler) addGraphs() {
	add := func(name string, after *pb.After, dependencies ...string) string {
		task := f.detailed(name)
		if task.After = after; after.Pipe {
			task.Payload = nil
		}
		for _, name := range dependencies {
			after.TaskIds = append(after.TaskIds, f.plain(name).TaskId)
		}
		return f.add(shop, task).TaskId
	}
	f.await(add("after-pipe", &pb.After{Pipe: true}, "succeeded"), queued)
	f.await(add("after-always", &pb.After{Always: true}, "succeeded", "failed", "empty-result"), queued)
	f.await(add("after-text", &pb.After{}, "text-result"), queued)
	f.await(add("after-failed", &pb.After{}, "failed"), pb.TaskState_TASK_STATE_CANCELLED)
	waiting := add("after-waiting", &pb.After{OmitResults: true}, "succeeded", "delayed")
	testkit.Eventually(f.t, "one outcome is copied", func() bool { return len(f.get(waiting).Waiting.GetTaskIds()) == 1 })
}

// storedOutput returns the output of each task that has any.
func storedOutput() []*pb.OutputItem {
	return []*pb.OutputItem{
		{Attempt: 1, Number: 1, Content: &pb.OutputItem_Data{Data: content("data", 2000)}},
		{Attempt: 1, Number: 2, Content: &pb.OutputItem_Log{Log: "größe"}},
		{Attempt: 1, Number: 3, Content: &pb.OutputItem_Progress{Progress: &pb.TaskProgress{Percent: 12.5, Message: "begun"}}},
	}
}

// addOutput adds a finished and an unfinished task with output.
func (f *filler) addOutput() {
	for state, answer := range map[pb.TaskState]*pb.TaskResult{succeeded: {}, scheduled: failure("later", true)} {
		w := f.register(f.add(shop, f.detailed("output-"+state.String())).Function)
		a, items := w.next(), storedOutput()
		check(f.t, w.stream.Send(&pb.WorkRequest{Output: []*pb.Output{{Token: a.Token, Items: items}}}))
		answer.OutputItems = uint64(len(items))
		w.answer(a, answer)
		f.await(a.TaskId, state)
		w.leave()
	}
}

func (f *filler) awaitNoWorkers() {
	f.t.Helper()
	testkit.Eventually(f.t, "the workers have left", func() bool {
		return len(must(f.admin().ListWorkers(f.as(operator), &pb.ListWorkersRequest{}))(f.t).Workers) == 0
	})
}

// addSettings pauses and limits functions, with and without tasks.
func (f *filler) addSettings() {
	for _, function := range []string{f.plain("large").Function, "paused-and-idle", "resumed"} {
		must(f.admin().PauseFunction(f.as(operator), &pb.PauseFunctionRequest{Function: function}))(f.t)
	}
	must(f.admin().ResumeFunction(f.as(operator), &pb.ResumeFunctionRequest{Function: "resumed"}))(f.t)
	minute := durationpb.New(time.Minute)
	for function, limits := range map[string]*pb.FunctionLimits{
		f.plain("delayed").Function: {
			MaxRunning: 9, Rate: &pb.Rate{Count: 100, Per: minute, Burst: 20},
			KeyMaxRunning: 2, KeyRate: &pb.Rate{Count: 10, Per: minute, Burst: 3},
			KeyWeights: []*pb.KeyWeight{{Pattern: "gold-*", Weight: 5}, {Pattern: "*", Weight: 2}},
			OnLimit:    pb.OnLimit_ON_LIMIT_WAIT, Admit: pb.Admit_ADMIT_WOULD_MEET_DEADLINE,
		},
		"limited-and-idle": {KeyMaxRunning: 1, OnLimit: pb.OnLimit_ON_LIMIT_KEEP_LATEST, Scope: pb.Scope_SCOPE_BALANCER},
		"ordered-and-idle": {
			Scope: pb.Scope_SCOPE_CLUSTER, KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT,
			KeyMaxRunningFor: []*pb.KeyMaxRunning{{Pattern: "gold-*", MaxRunning: 4}},
			KeyRateFor:       []*pb.KeyRate{{Pattern: "acme", Rate: &pb.Rate{Count: 7, Per: minute, Burst: 2}}},
		},
		"debounced-and-idle": {KeyDebounce: minute, KeyDebounceMax: durationpb.New(time.Hour)},
		"balanced-and-idle":  {MaxRunning: 1, Balance: pb.Balance_BALANCE_BY_KEY, MaxWait: minute},
		"with-defaults":      {MaxRunning: 1, DefaultMaxAttempts: 5, DefaultAttemptTimeout: minute, DefaultRetention: durationpb.New(time.Hour)},
	} {
		must(f.admin().SetFunctionLimits(f.as(operator), &pb.SetFunctionLimitsRequest{Function: function, Limits: limits}))(f.t)
	}
}

// addSchedules adds schedules that have no further tick for decades.
func (f *filler) addSchedules() {
	put := func(s *pb.Schedule) {
		s.Task = f.detailed(s.ScheduleId)
		s.Task.TaskId, s.Task.Manual = "", s.ScheduleId == "paused"
		must(f.schedules().PutSchedule(f.as(operator), &pb.PutScheduleRequest{Schedule: s}))(f.t)
	}
	trigger := func(id string) string {
		return must(f.schedules().TriggerSchedule(f.as(operator), &pb.TriggerScheduleRequest{ScheduleId: id}))(f.t).Run.TaskId
	}
	await := func(id, what string, holds func(*pb.Schedule) bool) {
		testkit.Eventually(f.t, fmt.Sprintf("the schedule %s %s", id, what), func() bool { return holds(f.schedule(id)) })
	}
	start := time.Now().Add(60 * year)

	put(&pb.Schedule{
		ScheduleId: "future", Cron: []string{"30 2 * * mon-fri", "@monthly"}, TimeZone: "Asia/Tokyo",
		Every: durationpb.New(36 * time.Hour), Offset: durationpb.New(time.Hour), Jitter: durationpb.New(time.Minute),
		StartTime: timestamppb.New(start), EndTime: timestamppb.New(start.Add(year)),
		Overlap: pb.Overlap_OVERLAP_QUEUE_ONE, CatchUp: pb.CatchUp_CATCH_UP_ALL, CatchUpWindow: durationpb.New(time.Hour),
		Note: "für später", PauseAfterFailures: 4, OptionalRunsLeft: &pb.Schedule_RunsLeft{RunsLeft: 12},
	})
	for range 3 { // one run gets a task, one waits, and one is skipped
		trigger("future")
	}

	put(&pb.Schedule{ScheduleId: "paused", Cron: []string{"@daily"}, StartTime: timestamppb.New(start)})
	must(f.schedules().PauseSchedule(f.as(operator), &pb.PauseScheduleRequest{ScheduleId: "paused", Note: "by hand"}))(f.t)

	put(&pb.Schedule{ScheduleId: "ended", Every: durationpb.New(time.Second), OptionalRunsLeft: &pb.Schedule_RunsLeft{RunsLeft: 1}})
	await("ended", "has had its tick", func(s *pb.Schedule) bool { return s.GetRunsLeft() == 0 && s.WaitingRuns == 0 })

	put(&pb.Schedule{ScheduleId: "failing", Cron: []string{"@daily"}, StartTime: timestamppb.New(start), PauseAfterFailures: 1})
	trigger("failing")
	w := f.register(f.plain("failing").Function)
	defer w.leave()
	w.answer(w.next(), failure("of a schedule", false))
	await("failing", "is paused", func(s *pb.Schedule) bool { return s.PausedByFailures })
}
