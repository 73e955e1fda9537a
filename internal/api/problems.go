package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/detect"
	"reparto/internal/api/survey"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/text/shell"
)

// openMonitor creates the detectors of problems. They read a dispatcher's own state, which a Backend need not have.
func (s *Services) openMonitor() {
	b, isBalancer := s.backend.(detect.Balancer)
	if !isBalancer {
		return
	}
	neighbours := s.opt.Neighbours
	neighbours.Nodes, neighbours.LinkError = s.opt.Nodes, s.opt.LinkError
	s.monitor = detect.New(detect.Options{
		Balancer: b, Neighbours: neighbours, Services: s, Store: s.backend,
		Payloads: s.opt.Payloads, IsRelayed: s.IsRelayed, Schedules: s.scheduler.Stats, Log: s.opt.Log,
	})
}

// Monitor returns the detectors of problems, for its caller to run; nil unless the backend is a detect.Balancer.
func (s *Services) Monitor() *detect.Monitor { return s.monitor }

// errNoList refuses a call for problems if there is no Monitor.
var errNoList = NewRefusal(codes.Unimplemented, reason.UnknownMethod, "this backend keeps no list of problems")

// countNoWorker counts a call that is refused before it reaches the backend, because no worker offers its function.
func (s *shared) countNoWorker(function string) {
	if s.monitor != nil {
		s.monitor.Facts().CountNoWorker(function)
	}
}

// ServerAnswer describes the answer of a worker's HTTP server.
type ServerAnswer = dispatch.ServerAnswer

// CountForwarded counts the answer of a server to a request for a function.
func (s *shared) CountForwarded(function string, a ServerAnswer) {
	if s.monitor != nil {
		s.monitor.Facts().CountAnswer(function, a)
	}
}

// ListProblems implements AdminService.
func (s *Admin) ListProblems(ctx context.Context, req *pb.ListProblemsRequest) (*pb.ListProblemsResponse, error) {
	if s.monitor == nil {
		return nil, errNoList
	}
	var stored *survey.Survey
	var surveyErr error
	var surveying sync.WaitGroup // beside the questions to other balancers, since both may wait for seconds
	surveying.Go(func() { stored, surveyErr = s.monitor.Survey(ctx, req.GetCluster()) })
	answers, coverage, err := problemsCall.gather(ctx, s, req, req.GetCluster())
	surveying.Wait()
	if err = cmp.Or(err, surveyErr); err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	answers[0].resp = s.problemsHere(func(problem.Kind) bool { return true }) // now with those of the survey
	resp := mergeProblems(answers, req.GetCluster())
	resp.Coverage, resp.FailedTasks, resp.FailedTasksExact = coverage, stored.Failed.Kept, stored.Failed.KeptAll
	addSilentBalancers(resp)
	addUnchecked(resp, problem.TasksArea, cmp.Or(stored.Failed.Err, stored.Expired.Err))
	addUnchecked(resp, problem.SchedulesArea, stored.Schedules.Err)
	slices.SortStableFunc(resp.Problems, func(a, b *pb.Problem) int {
		return cmp.Compare(problem.Kind(a.GetKind()).Place(), problem.Kind(b.GetKind()).Place())
	})
	room := newPageRoom()
	resp.Problems = slices.DeleteFunc(resp.Problems, func(p *pb.Problem) bool {
		fits := room.take(p)
		if !fits {
			addUnchecked(resp, problem.Area(p.GetArea()), survey.ErrTooMany)
		}
		return !fits
	})
	return resp, nil
}

// ownProblems answers another balancer, which sees the other kinds itself.
func (s *Admin) ownProblems(*pb.ListProblemsRequest) (*pb.ListProblemsResponse, error) {
	if s.monitor == nil {
		return nil, errNoList
	}
	return s.problemsHere(func(k problem.Kind) bool { return k.Row().Scope != problem.SeenByAll }), nil
}

func (s *Admin) problemsHere(isWanted func(problem.Kind) bool) *pb.ListProblemsResponse {
	facts, cut := s.monitor.List()
	resp := &pb.ListProblemsResponse{}
	for i := range facts {
		if isWanted(facts[i].Kind) {
			resp.Problems = append(resp.Problems, problemToWire(&facts[i]))
		}
	}
	for _, kind := range cut {
		if isWanted(kind) {
			addUnchecked(resp, kind.Row().Area, survey.ErrTooMany)
		}
	}
	return resp
}

// mergeProblems joins the lists of balancers, as the scope of each kind says.
func mergeProblems(answers []answer[*pb.ListProblemsResponse], namesNodes bool) *pb.ListProblemsResponse {
	sum, shared := &pb.ListProblemsResponse{}, map[[3]string]bool{}
	slices.SortFunc(answers, func(a, b answer[*pb.ListProblemsResponse]) int { return strings.Compare(a.node, b.node) })
	for _, a := range answers {
		for _, p := range a.resp.GetProblems() {
			key := [3]string{p.GetKind(), p.GetFunction(), p.GetSubject()}
			if problem.Kind(p.GetKind()).Row().Scope != problem.OfBalancer {
				if shared[key] {
					continue
				}
				shared[key] = true
			} else if namesNodes {
				p.Node = a.node
			}
			sum.Problems = append(sum.Problems, p)
		}
		for _, u := range a.resp.GetUnchecked() {
			addUnchecked(sum, problem.Area(u.GetArea()), survey.ErrTooMany)
		}
	}
	return sum
}

// addSilentBalancers adds those that still renew their journals, but have not answered this call.
func addSilentBalancers(resp *pb.ListProblemsResponse) {
	for _, name := range resp.GetCoverage().GetSilentNodes() {
		f := detect.SilentBalancer(name)
		isListed := func(p *pb.Problem) bool { return p.GetKind() == string(f.Kind) && p.GetSubject() == name }
		if !slices.ContainsFunc(resp.GetProblems(), isListed) {
			resp.Problems = append(resp.Problems, problemToWire(&f))
		}
	}
}

// addUnchecked notes once why an area may have further problems. It does nothing if err is nil.
func addUnchecked(resp *pb.ListProblemsResponse, area problem.Area, err error) {
	isListed := func(u *pb.UncheckedArea) bool { return u.GetArea() == string(area) }
	if err == nil || slices.ContainsFunc(resp.GetUnchecked(), isListed) {
		return
	}
	u := &pb.UncheckedArea{Area: string(area)}
	if !errors.Is(err, survey.ErrTooMany) {
		u.Error = strings.ToValidUTF8(status.Convert(err).Message(), "\uFFFD")
	}
	resp.Unchecked = append(resp.Unchecked, u)
}

func problemToWire(f *problem.Fact) *pb.Problem {
	row, d := f.Kind.Row(), f.Describe()
	to := &pb.Problem{
		Kind: string(f.Kind), Area: string(row.Area), Severity: string(row.Severity), Function: f.Function,
		Subject: f.Subject, Age: durationpb.New(f.For), Problem: d.Text, Remedy: d.Remedy,
		Command: commandOf(&d), Arguments: d.Command, FileKeys: d.FileKeys,
	}
	for _, a := range f.Details {
		detail := &pb.ProblemDetail{Name: a.Key}
		switch v := a.Value.Any().(type) {
		case int64:
			detail.Value = &pb.ProblemDetail_Number{Number: v}
		case time.Duration:
			detail.Value = &pb.ProblemDetail_Duration{Duration: durationpb.New(v)}
		case bool:
			detail.Value = &pb.ProblemDetail_Flag{Flag: v}
		default:
			detail.Value = &pb.ProblemDetail_Text{Text: a.Value.String()}
		}
		to.Details = append(to.Details, detail)
	}
	for _, e := range f.Errors {
		to.Errors = append(to.Errors, &pb.ProblemError{
			Last: problemErrorToWire(e), Count: e.Count, TaskId: e.TaskID, Step: e.Step, Time: timestamppb.New(e.At),
		})
	}
	return to
}

func commandOf(d *problem.Description) string {
	if d.Command == nil {
		return ""
	}
	return shell.Line(d.Command)
}

func problemErrorToWire(e problem.Error) *pb.RecentError {
	return &pb.RecentError{
		Reason: e.Reason, ErrorType: e.Type, Message: e.Message, WorkerId: e.WorkerID, Ago: durationpb.New(time.Since(e.At)),
	}
}
