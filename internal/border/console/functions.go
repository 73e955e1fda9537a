package console

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// functionRow is a function in a table.
type functionRow struct {
	Name, Path                       string
	Paused                           bool
	Queued, Running, In, Out, Oldest string
	Run, RunP99, Workers             string
	QueuedBar, RunningBar            string
	CallsSucceed                     string
	LosesCalls                       bool
}

func functionPath(name string) string { return "/console/function?name=" + url.QueryEscape(name) }

// rows formats functions. The bars of all have the same scale.
func (lc locale) rows(functions []*pb.Function) []functionRow {
	most := 10.0
	for _, f := range functions {
		most = max(most, float64(f.Queued+f.Running))
	}
	rows := make([]functionRow, len(functions))
	for i, f := range functions {
		running, all := float64(f.Running), float64(f.Queued+f.Running)
		rows[i] = functionRow{
			Name: f.Name, Path: functionPath(f.Name), Paused: f.Paused,
			Queued: lc.number(f.Queued), Running: lc.number(f.Running), In: lc.decimal(f.SubmittedPerSecond), Out: lc.decimal(f.FinishedPerSecond),
			Oldest: lc.span(f.OldestAge), Run: lc.span(f.RunTime.GetP50()), RunP99: lc.span(f.RunTime.GetP99()), Workers: lc.number(int64(f.Workers)),
			QueuedBar: bar(running, all, most), RunningBar: bar(0, running, most),
			CallsSucceed: lc.successShare(f), LosesCalls: losesCalls(f.GetCalls()) || answersWithErrors(f),
		}
	}
	return rows
}

func (p *page) functions() (any, error) {
	resp, err := p.api.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 100, PageToken: p.r.FormValue("page"), Cluster: p.wholeCluster()})
	if err != nil {
		return nil, err
	}
	p.covers(resp.Coverage)
	return struct {
		Functions []functionRow
		Next      string
	}{p.rows(resp.Functions), p.next(resp.NextPageToken)}, nil
}

// next returns the path of the next page of a listing; empty if this is the last one.
func (rq request) next(token string) string {
	if token == "" {
		return ""
	}
	query := rq.r.URL.Query()
	query.Set("page", token)
	return rq.r.URL.Path + "?" + query.Encode()
}

type named struct{ Name, Value string }

// functionData is the data of the template "function".
type functionData struct {
	Name, Tasks, Failures, Workers, Try, Limits string
	Paused                                      bool
	Figures                                     []figure
	Problems                                    problemsData
	Charts                                      chartsData
	Numbers, Settings                           []named
	Pool                                        *poolData
	WorkerFigures                               figuresTable
}

func (p *page) function() (any, error) {
	name := p.r.FormValue("name")
	f, covered, err := p.api.findFunction(name)
	if status.Code(err) == codes.NotFound && name != "" {
		return p.absentFunction(name, covered), nil
	}
	if err != nil {
		return nil, err
	}
	p.covers(covered)
	if !p.update {
		p.Title = f.Name
	}
	s, err := p.situation(f.Name, []*pb.Function{f}, covered)
	if err != nil {
		return nil, err
	}
	pool, err := p.pool(f)
	if err != nil {
		return nil, err
	}
	query := url.Values{"function": {f.Name}}.Encode()
	return &functionData{
		Name: f.Name, Paused: f.Paused, Tasks: tasksPath(f.Name, ""), Failures: "/console/failures?" + query, Try: "/console/try?" + query,
		Workers: "/console/workers?" + query, Limits: limitsPath(f.Name), Charts: p.charts(s, p.T["TimesP99"]), Problems: p.problems(s, f.Name),
		Figures: p.functionFigures(s, f), Settings: settingsOf(f.GetLimits()), Pool: pool, WorkerFigures: pool.workers,
		Numbers: []named{
			{p.T["InPerSecond"], p.decimal(f.SubmittedPerSecond)}, {p.T["OutPerSecond"], p.decimal(f.FinishedPerSecond)}, {p.T["Scheduled"], p.number(f.Scheduled)},
			{p.T["Keys"], p.number(f.Keys)}, {p.T["AtLimit"], p.number(f.Limited)},
			{p.T["Submitted"], p.number(f.Submitted)}, {p.T["Succeeded"], p.number(f.Succeeded)}, {p.T["Failed"], p.number(f.Failed)},
			{p.T["Cancelled"], p.number(f.Cancelled)}, {p.T["Expired"], p.number(f.Expired)}, {p.T["Retried"], p.number(f.Retried)},
			{p.T["LostAttempts"], p.number(f.Lost)},
		},
	}, nil
}

func (p *page) functionFigures(s *situation, f *pb.Function) []figure {
	lc := p.locale
	stored := s.failures(f.Name)
	failed := lc.failedFigure(s, f.Name, stored)
	failed.Path = tasksPath(f.Name, "FAILED")
	if stored == 0 && s.tallies[f.Name].Calls.WithError > 0 {
		failed.Path = functionPath(f.Name) + "#call-errors"
	}
	times := func(key, word string, l *pb.Latency) figure {
		return figure{Key: key, Name: lc.T[word], Value: lc.span(l.GetP50()), Note: fmt.Sprintf(lc.T["P99Is"], lc.span(l.GetP99()))}
	}
	queued := figure{Key: "Queued", Name: lc.T["Queued"], Note: lc.oldest(f.Queued, f.OldestAge.AsDuration())}
	slots := fmt.Sprintf(lc.T["WorkersAndSlots"], lc.number(int64(f.Workers)), lc.number(int64(f.FreeSlots)))
	running := figure{Key: "Running", Name: lc.T["Running"], Note: slots}
	all := []figure{
		p.linkToTasks(queued, f.Queued, f.Name, "QUEUED"),
		p.linkToTasks(running, f.Running, f.Name, "RUNNING"),
		failed,
	}
	if refused := s.tallies[f.Name].Calls.Refused; refused > 0 {
		all = append(all, figure{
			Key: "refused", Name: lc.T["RefusedInLastHour"], Value: lc.number(refused),
			Bad: f.GetCalls().GetRefused() > 0, Path: functionPath(f.Name) + "#call-errors",
		})
	}
	return append(all, times("wait", "WaitP50", f.DispatchLatency), times("run", "RunP50", f.RunTime))
}

// findFunction returns a function from the listing. With the error NotFound, it still returns the coverage.
func (cl *clients) findFunction(name string) (*pb.Function, *pb.Coverage, error) {
	for req := (&pb.ListFunctionsRequest{PageSize: 1000, Cluster: cl.wholeCluster()}); ; {
		resp, err := cl.admin.ListFunctions(cl.r.Context(), req)
		if err != nil {
			return nil, nil, err
		}
		for _, f := range resp.Functions {
			if f.Name == name {
				return f, resp.Coverage, nil
			}
		}
		if req.PageToken = resp.NextPageToken; req.PageToken == "" {
			return nil, resp.Coverage, status.Errorf(codes.NotFound, "function %s has neither a worker nor a task%s", short(name, 128), searched(resp.Coverage))
		}
	}
}

// searched ends a sentence about something that was not found with the balancers that were searched.
func searched(c *pb.Coverage) string {
	if c == nil {
		return ""
	}
	text := " at " + strings.Join(c.Nodes, ", ")
	if others := slices.Concat(c.SilentNodes, c.OutdatedNodes, c.UnaskedNodes, c.LinkedNodes); len(others) > 0 {
		text += "; not searched: " + strings.Join(others, ", ")
	}
	return text
}

// pause pauses or resumes a function.
func (a *action) pause() (outcome, error) {
	if a.r.PostFormValue("to") == "resume" {
		return a.resume()
	}
	resp, err := a.api.admin.PauseFunction(a.r.Context(), &pb.PauseFunctionRequest{Function: a.subject.name})
	if err != nil {
		return outcome{}, err
	}
	if resp.GetWasPaused() {
		return outcome{}, errOutdated
	}
	return a.done("HasPaused"), nil
}

func (a *action) resume() (outcome, error) {
	resp, err := a.api.admin.ResumeFunction(a.r.Context(), &pb.ResumeFunctionRequest{Function: a.subject.name})
	if err != nil {
		return outcome{}, err
	}
	if !resp.GetWasPaused() {
		return outcome{}, errOutdated
	}
	return a.done("HasResumed"), nil
}
