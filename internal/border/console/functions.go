package console

import (
	"cmp"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// functionRow is a function in a table.
type functionRow struct {
	Name, Path                       string
	Paused                           bool
	Queued, Running, In, Out, Oldest string
	Run, Workers                     string
	QueuedBar, RunningBar            string
}

func functionPath(name string) string { return "/console/function?name=" + url.QueryEscape(name) }

// rows formats functions. The bars of all have the same scale.
func (p *page) rows(functions []*pb.Function) []functionRow {
	most := 10.0
	for _, f := range functions {
		most = max(most, float64(f.Queued+f.Running))
	}
	rows := make([]functionRow, len(functions))
	for i, f := range functions {
		running, all := float64(f.Running), float64(f.Queued+f.Running)
		rows[i] = functionRow{
			Name: f.Name, Path: functionPath(f.Name), Paused: f.Paused,
			Queued: p.number(f.Queued), Running: p.number(f.Running), In: p.decimal(f.SubmittedPerSecond), Out: p.decimal(f.FinishedPerSecond),
			Oldest: p.span(f.OldestAge), Run: p.span(f.RunTime.GetP50()), Workers: p.number(int64(f.Workers)),
			QueuedBar: bar(running, all, most), RunningBar: bar(0, running, most),
		}
	}
	return rows
}

// overviewData is the data of the template "overview".
type overviewData struct {
	Server                                                       *pb.GetServerInfoResponse
	Queued, Running, Scheduled, In, Out, Oldest, Workers, Uptime string
	Failed, Slots                                                string
	Charts                                                       []chart
	Problems                                                     []problem
	Functions                                                    []functionRow
}

// problem is something that an operator should look at.
type problem struct {
	Text template.HTML
	Path string
}

// busiest is how many functions the overview shows.
const busiest = 10

// maxProblems is how many problems it shows.
const maxProblems = 20

func (p *page) overview() (any, error) {
	resp, err := p.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 1000, Cluster: p.wholeCluster()})
	if err != nil {
		return nil, err
	}
	p.covers(resp.Coverage)
	totals, recents := p.info, p.recents("", resp.Coverage)
	if len(resp.Coverage.GetNodes()) > 1 {
		if totals, err = p.admin.GetServerInfo(p.r.Context(), &pb.GetServerInfoRequest{Cluster: true}); err != nil {
			return nil, err
		}
	}
	d := &overviewData{
		Server: p.info, Queued: p.number(totals.Queued), Running: p.number(totals.Running), Scheduled: p.number(totals.Scheduled),
		Workers: p.number(totals.Workers), Uptime: p.span(p.info.Uptime),
	}
	add := func(key, text, path string) {
		d.Problems = append(d.Problems, problem{p.Cell("problem "+key, text), path})
	}
	if p.info.StoreError != "" {
		add("store", fmt.Sprintf(p.T["StoreFails"], clean(p.info.StoreError)), "")
	}
	nodes, err := p.admin.ListNodes(p.r.Context(), &pb.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	if nodes.LinkError != "" {
		add("_link", fmt.Sprintf(p.T["LinkFails"], clean(nodes.LinkError)), "/console/cluster") // no function has this name
	}
	if p.info.Draining {
		add("draining", p.T["IsDraining"], "")
	}
	linked := slices.ContainsFunc(nodes.Nodes, func(n *pb.Node) bool { return n.Link != nil })
	var in, out float64
	var oldest time.Duration
	for _, f := range resp.Functions {
		in, out, oldest = in+f.SubmittedPerSecond, out+f.FinishedPerSecond, max(oldest, f.OldestAge.AsDuration())
		switch at := unservedAt(recents, f.Name); {
		case f.Queued == 0 || len(d.Problems) == maxProblems:
		case f.Paused:
			add(f.Name, fmt.Sprintf(p.T["PausedWaiting"], f.Name, p.number(f.Queued)), functionPath(f.Name))
		case f.Workers == 0:
			add(f.Name, fmt.Sprintf(p.T["NoWorker"], f.Name, p.number(f.Queued)), functionPath(f.Name))
		case len(at) > 0 && len(recents) > 1 && !linked:
			add(f.Name, fmt.Sprintf(p.T["NoWorkerAt"], f.Name, strings.Join(at, ", ")), functionPath(f.Name))
		}
	}
	d.In, d.Out, d.Oldest = p.decimal(in), p.decimal(out), p.duration(oldest)
	points := sumOfPoints(recents)
	d.Charts, d.Failed, d.Slots = p.charts(points, p.T["SlowestP99"]), p.decimal(failuresPerSecond(points)), "–"
	if p.c.o.Slots != nil {
		all, free := 0, 0
		for _, r := range recents {
			all, free = all+r.Slots, free+r.FreeSlots
		}
		d.Slots = p.number(int64(free)) + " / " + p.number(int64(all))
	}
	slices.SortStableFunc(resp.Functions, func(a, b *pb.Function) int {
		return cmp.Or(cmp.Compare(b.Queued+b.Running, a.Queued+a.Running), cmp.Compare(b.Submitted, a.Submitted))
	})
	d.Functions = p.rows(resp.Functions[:min(len(resp.Functions), busiest)])
	return d, nil
}

func (p *page) functions() (any, error) {
	resp, err := p.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 100, PageToken: p.r.FormValue("page"), Cluster: p.wholeCluster()})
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
func (p *page) next(token string) string {
	if token == "" {
		return ""
	}
	query := p.r.URL.Query()
	query.Set("page", token)
	return p.r.URL.Path + "?" + query.Encode()
}

type named struct{ Name, Value string }

// functionData is the data of the template "function".
type functionData struct {
	Name, Tasks, Failures, Workers, Try, Limits string
	Paused                                      bool
	Charts                                      []chart
	Numbers                                     []named
}

func (p *page) function() (any, error) {
	name := p.r.FormValue("name")
	f, covered, err := p.findFunction(name)
	if err != nil {
		return nil, err
	}
	p.covers(covered)
	if !p.update {
		p.Title = f.Name
	}
	query := url.Values{"function": {f.Name}}.Encode()
	return &functionData{
		Name: f.Name, Paused: f.Paused, Tasks: "/console/tasks?" + query, Failures: "/console/failures?" + query, Try: "/console/try?" + query,
		Workers: "/console/workers?" + query, Limits: limitsPath(f.Name), Charts: p.charts(sumOfPoints(p.recents(f.Name, covered)), p.T["TimesP99"]),
		Numbers: []named{
			{p.T["Queued"], p.number(f.Queued)}, {p.T["Running"], p.number(f.Running)}, {p.T["Scheduled"], p.number(f.Scheduled)},
			{p.T["OldestWait"], p.span(f.OldestAge)}, {p.T["Workers"], p.number(int64(f.Workers))}, {p.T["FreeSlots"], p.number(int64(f.FreeSlots))},
			{p.T["InPerSecond"], p.decimal(f.SubmittedPerSecond)}, {p.T["OutPerSecond"], p.decimal(f.FinishedPerSecond)},
			{p.T["WaitP99"], p.span(f.DispatchLatency.GetP99())}, {p.T["RunP50"], p.span(f.RunTime.GetP50())}, {p.T["RunP99"], p.span(f.RunTime.GetP99())},
			{p.T["Submitted"], p.number(f.Submitted)}, {p.T["Succeeded"], p.number(f.Succeeded)}, {p.T["Failed"], p.number(f.Failed)},
			{p.T["Cancelled"], p.number(f.Cancelled)}, {p.T["Expired"], p.number(f.Expired)}, {p.T["Retried"], p.number(f.Retried)},
			{p.T["LostAttempts"], p.number(f.Lost)}, {p.T["Keys"], p.number(f.Keys)}, {p.T["AtLimit"], p.number(f.Limited)},
		},
	}, nil
}

// findFunction returns a function from the listing.
func (p *page) findFunction(name string) (*pb.Function, *pb.Coverage, error) {
	for req := (&pb.ListFunctionsRequest{PageSize: 1000, Cluster: p.wholeCluster()}); ; {
		resp, err := p.admin.ListFunctions(p.r.Context(), req)
		if err != nil {
			return nil, nil, err
		}
		for _, f := range resp.Functions {
			if f.Name == name {
				return f, resp.Coverage, nil
			}
		}
		if req.PageToken = resp.NextPageToken; req.PageToken == "" {
			return nil, nil, status.Errorf(codes.NotFound, "function %s has neither a worker nor a task%s", short(name, 128), searched(resp.Coverage))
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

func (p *page) pause() (next string, err error) {
	name, notice := p.r.PostFormValue("function"), "HasPaused"
	if p.r.PostFormValue("to") == "resume" {
		notice = "HasResumed"
		_, err = p.admin.ResumeFunction(p.r.Context(), &pb.ResumeFunctionRequest{Function: name})
	} else {
		_, err = p.admin.PauseFunction(p.r.Context(), &pb.PauseFunctionRequest{Function: name})
	}
	return functionPath(name) + "&notice=" + notice, err
}
