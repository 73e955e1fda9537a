// Package survey reads what only the store knows of a balancer's problems: failed tasks, retries and schedules.
//
//	s := survey.Take(ctx, services, now, true)
//
// Each part reads a bounded number of entries in bounded time, and says if that was not all.
package survey

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	pb "reparto/gen/reparto/v1"
)

// Window is the time in which a failure or a skipped run counts as recent.
const Window = time.Hour

// Limits of each part of a survey. So it reads up to 3,000 each of failed tasks, expired tasks and schedules.
const (
	pageSize   = 1000
	maxPages   = 3
	maxErrors  = 4
	maxMessage = 1000 // bytes of a failure's message
	timeLimit  = 3 * time.Second
)

// ErrTooMany means that a part has stopped at its limit of entries.
var ErrTooMany = errors.New("there are too many entries")

// Services are the calls of a survey, for a caller that may observe; see api.Services.
type Services interface {
	ListTasks(context.Context, *pb.ListTasksRequest) (*pb.ListTasksResponse, error)
	GetTask(context.Context, *pb.GetTaskRequest) (*pb.GetTaskResponse, error)
	ListFunctions(context.Context, *pb.ListFunctionsRequest) (*pb.ListFunctionsResponse, error)
	ListSchedules(context.Context, *pb.ListSchedulesRequest) (*pb.ListSchedulesResponse, error)
}

// ListTasks is that call.
type ListTasks func(context.Context, *pb.ListTasksRequest) (*pb.ListTasksResponse, error)

// Survey has the facts of one moment. It must not be modified. A part with an error has what was
// found before it.
type Survey struct {
	Failed, Expired Outcomes
	Schedules       Schedules
	// Retried has an example for some of the functions whose tasks wait for another attempt.
	Retried map[string]Retry
	// Waiting names some of the functions that have scheduled tasks, those with the most retries first.
	Waiting []string
}

// Outcomes counts the stored tasks of one final state, except calls, and the children whose failures were handled.
type Outcomes struct {
	// Recent has those that ended within Window, by function. Err is set if some may be missing.
	Recent map[string]*Group
	Err    error
	// Kept counts all that were read, and each run once; KeptAll means that there are no others.
	Kept    int64
	KeptAll bool
}

// Group is some tasks of one function.
type Group struct {
	Tasks int64
	// Children counts those of them that have made their parents fail.
	Children int64
	// Errors has up to maxErrors kinds of their failures, the one that occurred last first.
	Errors []Error
	// CleanUps are those of the tasks that are clean-ups, the newest first.
	CleanUps []*pb.Task
}

// Count returns Tasks; 0 for nil.
func (g *Group) Count() int64 {
	if g == nil {
		return 0
	}
	return g.Tasks
}

// Error counts the tasks that have one reason and type of error.
type Error struct {
	Tasks int64
	Last  *pb.Task
}

// add counts a task that ended before all others of the group.
func (g *Group) add(t *pb.Task) {
	g.Tasks++
	if AnsweredFor(t) {
		g.Children++
	}
	if t.GetCleanUp() {
		g.CleanUps = append(g.CleanUps, t)
	}
	for i, e := range g.Errors {
		if a, b := e.Last.GetFailure(), t.GetFailure(); a.GetReason() == b.GetReason() && a.GetErrorType() == b.GetErrorType() {
			g.Errors[i].Tasks++
			return
		}
	}
	if len(g.Errors) < maxErrors {
		g.Errors = append(g.Errors, Error{1, t})
	}
}

// Schedules has the schedules that are blocked, whose last task has failed, or that have recently
// skipped a run.
type Schedules struct {
	Troubled []Schedule
	Err      error
}

// Schedule is a schedule in trouble.
type Schedule struct {
	*pb.Schedule
	// Skip is its newest entry of skipped runs if that is recent, or nil.
	Skip *pb.ScheduleRun
}

// IsFailing reports whether the schedule is blocked, or its last task has failed.
func (s Schedule) IsFailing() bool {
	return s.GetProblem() != "" || s.GetFailures() > 0 || s.GetPausedByFailures()
}

// Take makes a survey. With cluster, it looks for the retries of all balancers of the store; failed tasks and
// schedules are always those of all.
func Take(ctx context.Context, c Services, now time.Time, cluster bool) *Survey {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	s, since := &Survey{}, now.Add(-Window)
	var parts sync.WaitGroup
	var failed, expired []*pb.Task
	var failedErr, expiredErr error
	parts.Go(func() { failed, failedErr = listEnded(ctx, c.ListTasks, pb.TaskState_TASK_STATE_FAILED) })
	parts.Go(func() { expired, expiredErr = listEnded(ctx, c.ListTasks, pb.TaskState_TASK_STATE_EXPIRED) })
	parts.Go(func() { s.Schedules = schedules(ctx, c, since) })
	parts.Go(func() {
		functions := waitingFunctions(ctx, c, cluster)
		s.Retried = retried(ctx, c, functions)
		for _, f := range functions {
			s.Waiting = append(s.Waiting, f.GetName())
		}
	})
	parts.Wait()
	all := NewEnded(slices.Concat(failed, expired))
	s.Failed, s.Expired = all.outcomes(failed, failedErr, since), all.outcomes(expired, expiredErr, since)
	return s
}

// pages calls read for each page of a listing, up to maxPages.
func pages(read func(token string) (next string, err error)) (err error) {
	token := ""
	for range maxPages {
		if token, err = read(token); err != nil || token == "" {
			return err
		}
	}
	return ErrTooMany
}

// outcomes counts the tasks of a listing that ended with err, except calls and those that were handled.
func (e Ended) outcomes(listed []*pb.Task, err error, since time.Time) Outcomes {
	o := Outcomes{Recent: map[string]*Group{}, KeptAll: err == nil, Err: err}
	for _, t := range listed {
		old := t.GetFinishTime().AsTime().Before(since)
		if old {
			o.Err = nil
		}
		if e.Handled(t) || t.GetSubmitted() {
			continue
		}
		if !AnsweredFor(t) {
			o.Kept++
		}
		if old {
			continue
		}
		if o.Recent[t.GetFunction()] == nil {
			o.Recent[t.GetFunction()] = &Group{}
		}
		o.Recent[t.GetFunction()].add(t)
	}
	return o
}

func schedules(ctx context.Context, c Services, since time.Time) (all Schedules) {
	all.Err = pages(func(token string) (string, error) {
		resp, err := c.ListSchedules(ctx, &pb.ListSchedulesRequest{PageSize: pageSize, PageToken: token})
		for _, s := range resp.GetSchedules() {
			if s.GetPaused() && !s.GetPausedByFailures() { // somebody has taken care of it
				continue
			}
			if found := (Schedule{s, recentSkip(s, since)}); found.Skip != nil || found.IsFailing() {
				all.Troubled = append(all.Troubled, found)
			}
		}
		return resp.GetNextPageToken(), err
	})
	return all
}

// recentSkip returns the newest skipped run that was not intended, if no task was enqueued
// between it and since. An entry has only the time of its first run, so the next entry shows how
// long the skipping went on.
func recentSkip(s *pb.Schedule, since time.Time) *pb.ScheduleRun {
	for _, r := range s.GetLastRuns() {
		switch status := r.GetStatus(); {
		case r.GetSkipped() > 0 && status != pb.RunStatus_RUN_STATUS_SKIPPED_STOPPED && status != pb.RunStatus_RUN_STATUS_SKIPPED_EXISTS:
			return r
		case r.GetEnqueueTime() != nil && r.GetEnqueueTime().AsTime().Before(since):
			return nil
		}
	}
	return nil
}
