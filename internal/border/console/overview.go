package console

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
)

// figure is a number in the template "figures". Note is a smaller line below it.
type figure struct {
	Key, Name, Value, Note, Path string
	Bad                          bool
}

// overviewData is the data of the template "overview".
type overviewData struct {
	Server    *pb.GetServerInfoResponse
	Uptime    string
	Figures   []figure
	Charts    chartsData
	Problems  problemsData
	Functions []functionRow
}

// busiest is how many functions the overview shows.
const busiest = 10

func (p *page) overview() (any, error) {
	resp, err := p.api.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 1000, Cluster: p.wholeCluster()})
	if err != nil {
		return nil, err
	}
	p.covers(resp.GetCoverage())
	totals, functions := p.info, slices.Clone(resp.GetFunctions())
	if len(resp.GetCoverage().GetNodes()) > 1 {
		if totals, err = p.api.admin.GetServerInfo(p.r.Context(), &pb.GetServerInfoRequest{Cluster: true}); err != nil {
			return nil, err
		}
	}
	s, err := p.situation("", functions, resp.GetCoverage())
	if err != nil {
		return nil, err
	}
	d := &overviewData{
		Server: p.info, Uptime: p.span(p.info.GetUptime()), Figures: p.totals(s, totals), Charts: p.charts(s, p.T["SlowestP99"]), Problems: p.problems(s, ""),
	}
	slices.SortStableFunc(functions, func(a, b *pb.Function) int {
		return cmp.Or(cmp.Compare(b.GetQueued()+b.GetRunning(), a.GetQueued()+a.GetRunning()), cmp.Compare(b.GetSubmitted(), a.GetSubmitted()))
	})
	d.Functions = p.rows(functions[:min(len(functions), busiest)])
	return d, nil
}

// totals returns the figures of the overview.
func (p *page) totals(s *situation, totals *pb.GetServerInfoResponse) []figure {
	var in, out float64
	var oldest time.Duration
	for _, f := range s.functions {
		in, out, oldest = in+f.GetSubmittedPerSecond(), out+f.GetFinishedPerSecond(), max(oldest, f.GetOldestAge().AsDuration())
	}
	all, free := 0, 0
	for _, r := range s.recents {
		all, free = all+r.Slots, free+r.FreeSlots
	}
	slots := ""
	if p.c.o.Slots != nil {
		slots = fmt.Sprintf(p.T["SlotsFree"], p.number(int64(free)), p.number(int64(all)))
	}
	failed := p.failedFigure(s, "", s.failedInLastHour())
	failed.Path = "/console/failures"
	if failed.Note != "" {
		failed.Note += "; "
	}
	failed.Note += fmt.Sprintf(p.T["CanBeRetried"], p.bound(s.listed.GetFailedTasks(), s.listed.GetFailedTasksExact()))
	queued := figure{Key: "queued", Name: p.T["Queued"], Note: p.oldest(totals.GetQueued(), oldest)}
	return []figure{
		failed,
		p.linkToTasks(queued, totals.GetQueued(), "", "QUEUED"),
		p.linkToTasks(figure{Key: "running", Name: p.T["Running"]}, totals.GetRunning(), "", "RUNNING"),
		{Key: "scheduled", Name: p.T["Scheduled"], Value: p.number(totals.GetScheduled()), Path: tasksPath("", "SCHEDULED")},
		{Key: "workers", Name: p.T["Workers"], Value: p.number(totals.GetWorkers()), Note: slots, Path: "/console/workers"},
		{Key: "out", Name: p.T["OutPerSecond"], Value: p.decimal(out), Note: fmt.Sprintf(p.T["SoManyIn"], p.decimal(in))},
	}
}

// bound formats a count that is only a lower bound unless it is exact.
func (lc locale) bound(n int64, exact bool) string {
	switch {
	case exact:
		return lc.number(n)
	case n == 0:
		return "?"
	}
	return "≥ " + lc.number(n)
}

// oldest returns the note below a number of queued tasks.
func (lc locale) oldest(queued int64, age time.Duration) string {
	if queued == 0 {
		return ""
	}
	return fmt.Sprintf(lc.T["OldestIs"], lc.duration(age))
}
