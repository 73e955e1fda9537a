package api_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

var userSeeds = flag.Uint64("user.seeds", 80, "how many programs TestEndUser_RandomCalls disturbs")

// An end user sends random API requests (cancel, retry and so on) for a generated workflow that makes payments. The
// test checks that no request lets the user repeat work. It fails if a step runs again after its success or after a
// caught failure, if an idempotency key changes, or if a refunded step still counts as done.
func TestEndUser_RandomCalls_BooksBalance(t *testing.T) {
	judged := newTally()
	for seed := range *userSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kind := planKind(seed)
				kind.forEndUser = true
				s := newShop(t, seed, kind, judged)
				r := startRun(t, "alice", s.handle)
				u := newRandomUser(r, "alice", seed, judged)
				for range 80 {
					time.Sleep(time.Duration(s.dice.Int64N(int64(time.Second))))
					u.call()
				}
				// Ignore the error: one of the user's random requests may have deleted the workflow.
				_, _ = r.tasks.CancelTask(r.as("staff"), &pb.CancelTaskRequest{TaskId: "run"})
				r.awaitRest(time.Second)
				s.audit()
			})
		})
	}
	judged.want(t, 5, "a payment", "a refund", "cancel OK", "cancel PermissionDenied", "retry OK", "repair OK",
		"repair PermissionDenied", "delete OK", "delete PermissionDenied", "signal OK", "cancel all OK")
}

// audit checks the simulated bank's records: each payment was made at most once, and each task that has not succeeded
// has run each of its registered refunds exactly once.
func (s *shop) audit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for path, c := range s.calls {
		if len(c.paid) > 0 {
			s.judged.add("a payment")
		}
		if len(c.paid) > 1 {
			s.t.Errorf("%s has paid %d times", path, len(c.paid))
		}
	}
	for path, u := range s.cleanUps {
		want := 0
		if u.registered && !s.finished[u.scope] {
			want = 1
			s.judged.add("a refund")
		}
		if u.runs != want {
			s.t.Errorf("%s has refunded %d times, want %d", path, u.runs, want)
		}
	}
}

// randomUser is an end user who picks at random among all API calls that change a task, with random options.
type randomUser struct {
	*ownedRun
	ctx    context.Context
	dice   *rand.Rand
	judged *tally
}

func newRandomUser(r *ownedRun, name string, seed uint64, judged *tally) *randomUser {
	return &randomUser{ownedRun: r, ctx: r.as(name), dice: rand.New(rand.NewPCG(seed, 1)), judged: judged}
}

func oneOf[T any](u *randomUser, choices ...T) T { return choices[u.dice.IntN(len(choices))] }

func (u *randomUser) sometimes() bool { return u.dice.IntN(5) == 0 }

func (u *randomUser) call() {
	t := u.anyTask()
	if t == nil {
		return
	}
	kind := oneOf(u, "retry", "retry", "repair", "repair", "repair", "signal", "cancel", "delete", "reschedule",
		oneOf(u, "answer", "depend", "retry all"), oneOf(u, "cancel all", "delete all", "reschedule all"))
	endsAll := kind == "delete all" || kind == "delete" && t.GetTaskId() == "run"
	if endsAll && !u.sometimes() {
		return
	}
	err := u.send(kind, t)
	u.t.Logf("%s %s (%s, %s): %v", kind, t.GetTaskId(), t.GetChildName(), t.GetState(), err)
	u.judged.add(kind + " " + status.Code(err).String())
	if status.Code(err) == codes.Internal {
		u.t.Error(err)
	}
}

func (u *randomUser) send(kind string, t *pb.Task) (err error) {
	id := t.GetTaskId()
	delay, ttl := durationpb.New(oneOf(u, 0, 5*time.Second)), oneOf(u, nil, durationpb.New(task.MinTimeout))
	switch kind {
	case "retry":
		_, err = u.tasks.RetryTask(u.ctx, &pb.RetryTaskRequest{TaskId: id, IncludeDependents: u.sometimes()})
	case "repair":
		_, err = u.tasks.RepairTask(u.ctx, u.anyRepair(t))
	case "signal":
		_, err = u.tasks.SendSignal(u.ctx, &pb.SendSignalRequest{TaskId: id, Name: "nudge"})
	case "answer":
		_, err = u.tasks.AnswerTask(u.ctx, &pb.AnswerTaskRequest{TaskId: id})
	case "cancel":
		_, err = u.tasks.CancelTask(u.ctx, &pb.CancelTaskRequest{TaskId: id})
	case "delete":
		_, err = u.tasks.DeleteTask(u.ctx, &pb.DeleteTaskRequest{TaskId: id})
	case "reschedule":
		_, err = u.tasks.RescheduleTask(u.ctx, &pb.RescheduleTaskRequest{TaskId: id, Delay: delay, TimeToLive: ttl})
	case "depend": // enqueue a task that waits for `id`; a later retry of the new task can retry `id` too
		after := &pb.EnqueueTask{TaskId: fmt.Sprint(u.dice.Int()), Function: "f", After: &pb.After{TaskIds: []string{id}}}
		_, err = u.tasks.Enqueue(u.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{after}})
	case "retry all":
		_, err = u.tasks.RetryTasks(u.ctx, &pb.RetryTasksRequest{Filter: u.anyFilter(t), IncludeDependents: u.sometimes()})
	case "cancel all":
		_, err = u.tasks.CancelTasks(u.ctx, &pb.CancelTasksRequest{Filter: u.anyFilter(t)})
	case "delete all":
		_, err = u.tasks.DeleteTasks(u.ctx, &pb.DeleteTasksRequest{Filter: u.anyFilter(t)})
	case "reschedule all":
		request := &pb.RescheduleTasksRequest{Filter: u.anyFilter(t), Delay: delay, TimeToLive: ttl}
		_, err = u.tasks.RescheduleTasks(u.ctx, request)
	}
	return err
}

// anyTask returns a random task among those that the user can list, with its steps. It returns nil if there is none.
func (u *randomUser) anyTask() *pb.Task {
	list, err := u.tasks.ListTasks(u.ctx, &pb.ListTasksRequest{})
	if err != nil {
		u.t.Fatal(err)
	}
	if len(list.GetTasks()) == 0 {
		return nil
	}
	ids := []string{"run", oneOf(u, list.GetTasks()...).GetTaskId()}
	unfinished := slices.DeleteFunc(list.GetTasks(), func(t *pb.Task) bool { return t.GetFinishTime() != nil })
	if len(unfinished) > 0 {
		ids = append(ids, oneOf(u, unfinished...).GetTaskId())
	}
	found, _ := u.tasks.GetTask(u.ctx, &pb.GetTaskRequest{TaskId: oneOf(u, ids...), Steps: true})
	return found.GetTask()
}

func (u *randomUser) anyFilter(t *pb.Task) *pb.TaskFilter {
	return oneOf(u, &pb.TaskFilter{Function: t.GetFunction()}, &pb.TaskFilter{State: t.GetState()},
		&pb.TaskFilter{IdPrefix: t.GetTaskId()}, &pb.TaskFilter{ParentId: t.GetTaskId()},
		&pb.TaskFilter{After: t.GetTaskId()}, &pb.TaskFilter{Waiting: true})
}

func (u *randomUser) anyRepair(t *pb.Task) *pb.RepairTaskRequest {
	names := []string{task.FromEnd, t.GetFailure().GetStep()}
	for _, step := range t.GetSteps() {
		names = append(names, step.GetName())
	}
	for _, step := range t.GetFailedSteps() {
		names = append(names, step.GetName())
	}
	children, _ := u.tasks.ListTasks(u.ctx, &pb.ListTasksRequest{Filter: &pb.TaskFilter{ParentId: t.GetTaskId()}})
	for _, child := range children.GetTasks() {
		names = append(names, child.GetChildName())
	}
	retry := &pb.RetryTaskRequest{TaskId: t.GetTaskId(), FromName: oneOf(u, names...), IncludeDependents: u.sometimes()}
	switch u.dice.IntN(8) {
	case 0:
		retry.RepeatFailed = true
	case 1:
		retry.RepeatSteps = []string{oneOf(u, names...)}
	case 2, 3:
		retry.DropSignal = true
	}
	u.t.Log(retry)
	return &pb.RepairTaskRequest{Retry: retry}
}
