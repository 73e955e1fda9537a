package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

// GetPool implements AdminService.
func (s *Admin) GetPool(ctx context.Context, req *pb.GetPoolRequest) (*pb.GetPoolResponse, error) {
	answers, coverage, err := poolCall.gather(ctx, s, req, req.GetCluster())
	if err != nil {
		return nil, err
	}
	sum := &pb.GetPoolResponse{Coverage: coverage}
	for _, a := range answers {
		if req.GetCluster() {
			nameBalancer(a.resp, a.node)
		}
		sum.Workers = append(sum.Workers, a.resp.GetWorkers()...)
		sum.Errors = append(sum.Errors, a.resp.GetErrors()...)
		sum.TotalWorkers += a.resp.GetTotalWorkers()
	}
	slices.SortFunc(sum.Workers, func(a, b *pb.Worker) int {
		return cmp.Or(
			rankOf(a).Compare(rankOf(b)),
			strings.Compare(a.GetWorkerId(), b.GetWorkerId()), strings.Compare(a.GetNode(), b.GetNode()),
		)
	})
	sum.Workers = sum.Workers[:min(len(sum.Workers), int(cmp.Or(req.GetPageSize(), defaultPage)))]
	slices.SortStableFunc(sum.Errors, func(a, b *pb.CallErrors) int {
		return cmp.Compare(a.GetLast().GetAgo().AsDuration(), b.GetLast().GetAgo().AsDuration())
	})
	return sum, nil
}

func nameBalancer(pool *pb.GetPoolResponse, node string) {
	for _, w := range pool.GetWorkers() {
		w.Node = node
	}
	for _, e := range pool.GetErrors() {
		e.Node = node
	}
}

// rankOf returns the rank of a worker in a GetPoolResponse.
func rankOf(w *pb.Worker) dispatch.Rank {
	if len(w.GetRecent()) == 0 {
		return dispatch.Rank{}
	}
	figures := w.GetRecent()[0]
	return dispatch.Rank{
		Concern:     dispatch.Concern(figures.GetConcern()),
		ErrorShare:  float64(figures.GetErrors()) / float64(max(figures.GetTasks(), 1)),
		TimesMedian: figures.GetTimesMedian(),
	}
}

func (s *Admin) ownPool(req *pb.GetPoolRequest) (*pb.GetPoolResponse, error) {
	if err := task.CheckFunctionName(req.GetFunction()); err != nil {
		return nil, Refuse(err)
	}
	limit, _, err := page(req.GetPageSize(), "")
	if err != nil {
		return nil, err
	}
	pool := s.backend.Pool(req.GetFunction(), limit)
	resp := &pb.GetPoolResponse{TotalWorkers: int64(pool.TotalWorkers)}
	for i := range pool.Workers {
		w := workerToWire(&pool.Workers[i])
		w.Functions, w.FailingFunctions, w.Labels = nil, nil, nil // so that any page fits into a message
		resp.Workers = append(resp.Workers, w)
	}
	for _, group := range pool.Errors {
		resp.Errors = append(resp.Errors, &pb.CallErrors{
			Outcome: outcomesOfCalls[group.Last.Outcome], Count: group.Count,
			FirstAgo: durationpb.New(group.FirstAgo), Last: recentErrorToWire(&group.Last),
		})
	}
	return resp, nil
}

// ListPoolProblems implements AdminService.
func (s *Admin) ListPoolProblems(ctx context.Context, req *pb.ListPoolProblemsRequest) (*pb.ListPoolProblemsResponse, error) {
	answers, coverage, err := poolProblemsCall.gather(ctx, s, req, req.GetCluster())
	if err != nil {
		return nil, err
	}
	sum := &pb.ListPoolProblemsResponse{Coverage: coverage}
	for _, a := range answers {
		for _, p := range a.resp.GetProblems() {
			if req.GetCluster() {
				p.Node = a.node
			}
			sum.Problems = append(sum.Problems, p)
		}
		sum.Truncated = sum.Truncated || a.resp.GetTruncated()
	}
	placeOf := func(p *pb.PoolProblem) int { return problem.Kind(p.GetKind()).Place() }
	slices.SortFunc(sum.Problems, func(a, b *pb.PoolProblem) int {
		return cmp.Or(
			cmp.Compare(placeOf(a), placeOf(b)), strings.Compare(a.GetFunction(), b.GetFunction()),
			strings.Compare(a.GetWorkerId(), b.GetWorkerId()), strings.Compare(a.GetNode(), b.GetNode()),
		)
	})
	room := newPageRoom()
	if full := slices.IndexFunc(sum.Problems, func(p *pb.PoolProblem) bool { return !room.take(p) }); full >= 0 {
		sum.Problems, sum.Truncated = sum.Problems[:full], true
	}
	return sum, nil
}

func (s *Admin) ownPoolProblems(*pb.ListPoolProblemsRequest) (*pb.ListPoolProblemsResponse, error) {
	if s.monitor == nil {
		return nil, errNoList
	}
	facts, cut := s.monitor.List()
	isOfPools := func(k problem.Kind) bool { return k.Row().Area == problem.PoolsArea }
	resp := &pb.ListPoolProblemsResponse{Truncated: slices.ContainsFunc(cut, isOfPools)}
	for i := range facts {
		if isOfPools(facts[i].Kind) {
			resp.Problems = append(resp.Problems, poolProblemToWire(&facts[i]))
		}
	}
	return resp, nil
}

func poolProblemToWire(f *problem.Fact) *pb.PoolProblem {
	duration := func(name string) *durationpb.Duration {
		if d, has := f.Detail(name).(time.Duration); has {
			return durationpb.New(d)
		}
		return nil
	}
	d := f.Describe()
	workerID, _ := f.Detail("worker_id").(string)
	slots, _ := f.Detail("slots").(int64)
	to := &pb.PoolProblem{
		Kind: string(f.Kind), Function: f.Function, WorkerId: cmp.Or(f.Subject, workerID), Slots: int32(slots),
		Problem: d.Text, Remedy: d.Advice(), Command: commandOf(&d), LimitsInFile: d.FileKeys != nil,
		Waited: duration("waited"), MaxWait: duration("max_wait"),
		TookAlone: duration("took_alone"), TookLately: duration("took_lately"),
		CallerHungUp: f.Detail("hung_up") == true, Paused: f.Detail("paused") == true,
	}
	if len(f.Errors) > 0 {
		to.LastError = problemErrorToWire(f.Errors[0])
	}
	return to
}

func workerFiguresToWire(all []dispatch.WorkerFigures) (to []*pb.WorkerFigures) {
	for _, w := range all {
		figures := &pb.WorkerFigures{
			Function: w.Function, Tasks: int64(w.Attempts), Share: w.Share, Errors: int64(w.Errors),
			TimesMedian: w.TimesMedian, Concern: pb.Concern(w.Concern), LastError: recentErrorToWire(w.LastError),
		}
		if w.Timed > 0 {
			figures.RunTime = durationpb.New(w.MeanRun())
		}
		to = append(to, figures)
	}
	return to
}

// recentErrorToWire returns nil for nil.
func recentErrorToWire(e *dispatch.RecentError) *pb.RecentError {
	if e == nil {
		return nil
	}
	valid := func(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
	return &pb.RecentError{
		Reason: valid(e.Reason), ErrorType: valid(e.Type), Message: valid(e.Message), WorkerId: valid(e.WorkerID),
		Ago: durationpb.New(e.Ago),
	}
}

// outcomesOfCalls lacks the retried attempt, which is no outcome.
var outcomesOfCalls = map[dispatch.CallOutcome]pb.CallOutcome{
	dispatch.CallSucceeded:  pb.CallOutcome_CALL_OUTCOME_SUCCEEDED,
	dispatch.CallRejected:   pb.CallOutcome_CALL_OUTCOME_REJECTED,
	dispatch.CallFailed:     pb.CallOutcome_CALL_OUTCOME_FAILED,
	dispatch.CallTimedOut:   pb.CallOutcome_CALL_OUTCOME_TIMED_OUT,
	dispatch.CallNotStarted: pb.CallOutcome_CALL_OUTCOME_NOT_STARTED,
	dispatch.CallRefused:    pb.CallOutcome_CALL_OUTCOME_REFUSED,
	dispatch.CallerLeft:     pb.CallOutcome_CALL_OUTCOME_CALLER_LEFT,
	dispatch.CallCancelled:  pb.CallOutcome_CALL_OUTCOME_CANCELLED,
}

func callRatesToWire(r dispatch.CallRates) *pb.CallRates {
	if r == (dispatch.CallRates{}) {
		return nil
	}
	return &pb.CallRates{
		Succeeded: r[dispatch.CallSucceeded], Rejected: r[dispatch.CallRejected], Failed: r[dispatch.CallFailed],
		TimedOut: r[dispatch.CallTimedOut], NotStarted: r[dispatch.CallNotStarted], Refused: r[dispatch.CallRefused],
		CallerLeft: r[dispatch.CallerLeft], Cancelled: r[dispatch.CallCancelled],
	}
}
