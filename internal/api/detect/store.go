package detect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/survey"
	"reparto/internal/core/schedule"
	"reparto/internal/engine/problem"
)

const (
	// surveyPause is the least time between two surveys of Monitor.Run.
	surveyPause = time.Minute
	// surveyRenewal is how often it repeats a survey that has found problems, to see whether they are over.
	surveyRenewal = 5 * time.Minute
)

// surveyedKinds are those that a survey finds.
var surveyedKinds = []problem.Kind{
	problem.CleanUpFailed, problem.TasksFailed, problem.KeptFailure, problem.Retrying,
	problem.ScheduleFailing, problem.ScheduleSkipping,
}

// surveyor reports the problems that only the store knows. A balancer without any never reads the store for them,
// unless a caller asks for the list.
type surveyor struct {
	o     *Options
	begun atomic.Int64 // counts the surveys

	turn chan struct{} // holds a token during a survey, and guards what follows
	last struct {
		*survey.Survey
		number      int64
		at          time.Time
		cluster     bool
		setbacks    int64 // at its start
		hasProblems bool
	}
}

// take returns a survey that has begun after the call. Callers that wait at the same time share one.
func (s *surveyor) take(ctx context.Context, cluster bool) (*survey.Survey, error) {
	earlier := s.begun.Load()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s.last.number <= earlier || s.last.cluster != cluster {
		s.run(ctx, cluster)
	}
	return s.last.Survey, ctx.Err()
}

// takeIfDue takes a survey if this balancer has seen a setback since the last one, or if that has found problems.
func (s *surveyor) takeIfDue(ctx context.Context) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	default: // a caller is taking one
		return
	}
	age := time.Since(s.last.at)
	mayBeOver := s.last.hasProblems && age >= surveyRenewal
	if mayBeOver || age >= surveyPause && s.setbacks() != s.last.setbacks {
		s.run(ctx, true)
	}
}

// setbacks returns a number that changes when a task or a schedule has trouble at this balancer.
func (s *surveyor) setbacks() int64 {
	n := s.o.Balancer.Facts().Setbacks()
	for _, stats := range s.o.Schedules() {
		n += stats.Runs[schedule.SkippedOverlap] + stats.Runs[schedule.SkippedLate] + stats.Runs[schedule.SkippedRefused]
		if stats.Problem != "" {
			n++
		}
	}
	return n
}

// run takes a survey, and reports its problems unless ctx has cut it short. The caller has the turn.
func (s *surveyor) run(ctx context.Context, cluster bool) {
	number, setbacks := s.begun.Add(1), s.setbacks()
	taken := survey.Take(ctx, s.o.Services, time.Now(), cluster)
	found := problem.Findings{}
	detectKeptFailures(ctx, found, s.o.Store, taken.Waiting)
	if ctx.Err() != nil {
		return
	}
	detectFailures(found, taken)
	detectRetries(found, taken.Retried)
	detectSchedules(found, taken.Schedules.Troubled)
	for _, kind := range surveyedKinds {
		s.o.Balancer.Problems().Set(kind, found[kind]...)
	}
	last := &s.last
	last.Survey = &survey.Survey{ // only what take's callers need, since the tasks may be large
		Failed:    survey.Outcomes{Err: taken.Failed.Err, Kept: taken.Failed.Kept, KeptAll: taken.Failed.KeptAll},
		Expired:   survey.Outcomes{Err: taken.Expired.Err},
		Schedules: survey.Schedules{Err: taken.Schedules.Err},
	}
	last.number, last.at, last.cluster, last.setbacks = number, time.Now(), cluster, setbacks
	last.hasProblems = len(found) > 0
}

func detectFailures(found problem.Findings, s *survey.Survey) {
	names := slices.Concat(slices.Collect(maps.Keys(s.Failed.Recent)), slices.Collect(maps.Keys(s.Expired.Recent)))
	size := func(name string) int64 { return s.Failed.Recent[name].Count() + s.Expired.Recent[name].Count() }
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(size(b), size(a)), cmp.Compare(a, b)) })
	for _, name := range slices.Compact(names) {
		failed, expired := s.Failed.Recent[name], s.Expired.Recent[name]
		f := problem.Fact{Kind: problem.TasksFailed, Function: name}
		count := func(detail string, n int64) {
			if n > 0 {
				f.Details = append(f.Details, problem.Details(detail, n)...)
			}
		}
		count("failed", failed.Count())
		count("expired", expired.Count())
		if failed != nil {
			count("children", failed.Children)
		}
		for _, e := range cmp.Or(failed, expired).Errors {
			f.Errors = append(f.Errors, errorOf(e.Last.GetTaskId(), e.Last.GetFailure(), e.Tasks, e.Last.GetFinishTime().AsTime()))
		}
		found.Add(f)
		detectCleanUps(found, failed)
		detectCleanUps(found, expired)
	}
}

// detectCleanUps reports each clean-up of a group, which may be nil, since no handler answers for it.
func detectCleanUps(found problem.Findings, g *survey.Group) {
	if g == nil {
		return
	}
	for _, t := range g.CleanUps {
		found.Add(problem.Fact{
			Kind: problem.CleanUpFailed, Function: t.GetFunction(), Subject: t.GetTaskId(),
			Details: problem.Details("name", t.GetChildName(), "parent_id", t.GetParentId()),
		})
	}
}

func errorOf(taskID string, f *pb.Failure, count int64, at time.Time) problem.Error {
	return problem.Error{
		Count: count, TaskID: taskID, At: at,
		Reason: f.GetReason(), Type: f.GetErrorType(), Step: f.GetStep(), Message: f.GetMessage(),
	}
}

func detectRetries(found problem.Findings, all map[string]survey.Retry) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		r := all[name]
		found.Add(problem.Fact{
			Kind: problem.Retrying, Function: name, Details: problem.Details("count", r.Tasks),
			Errors: []problem.Error{errorOf(r.TaskID, r.Attempt.GetFailure(), 0, r.Attempt.GetEndTime().AsTime())},
		})
	}
}

// skipReasons has the values of the detail "reason" of problem.ScheduleSkipping.
var skipReasons = map[pb.RunStatus]string{
	pb.RunStatus_RUN_STATUS_SKIPPED_OVERLAP: "overlap",
	pb.RunStatus_RUN_STATUS_SKIPPED_LATE:    "late",
	pb.RunStatus_RUN_STATUS_SKIPPED_REFUSED: "refused",
}

func detectSchedules(found problem.Findings, troubled []survey.Schedule) {
	for _, s := range troubled {
		f := problem.Fact{Function: s.GetTask().GetFunction(), Subject: s.GetScheduleId()}
		if s.IsFailing() {
			f.Kind, f.Details = problem.ScheduleFailing, problem.Details("blocked", s.GetProblem(), "paused", s.GetPausedByFailures())
			if s.GetFailures() > 0 {
				f.Details = append(f.Details, problem.Details("failures", s.GetFailures())...)
			}
			found.Add(f)
		}
		if skip := s.Skip; skip != nil {
			f.Kind = problem.ScheduleSkipping
			f.Details = problem.Details("count", skip.GetSkipped(), "reason", skipReasons[skip.GetStatus()], "error", skip.GetMessage())
			found.Add(f)
		}
	}
}
