package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
)

// workerData is a worker in the templates "workers" and "worker".
type workerData struct {
	ID string
	// Key is unique within a page. At names the balancer, if the page shows several.
	Key, At, Node                string
	Draining, Paused, Failing    bool
	Failed                       string
	Free, Done, Heard, Connected string
	Stuck                        string // slots held by handlers that have outlived their attempts
	// About has the worker's address, build and labels.
	About                                 string
	Functions                             []string
	Path, Offers, Busy, BusyBar, StuckBar string
	Running                               []runningData
	// Concern says why it stands out from one of its pools, unless Failing or Stuck do.
	Concern       string
	WorkerFigures figuresTable
}

type runningData struct {
	ID, Function, For, Progress string
	Cancelled, IsCall           bool
}

func workerPath(w *pb.Worker) string {
	query := url.Values{"id": {w.WorkerId}}
	if w.Node != "" {
		query.Set("at", w.Node)
	}
	return "/console/worker?" + query.Encode()
}

func (p *page) workers() (any, error) {
	function := p.r.FormValue("function")
	req := &pb.ListWorkersRequest{PageSize: 50, PageToken: p.r.FormValue("page"), Function: function, Cluster: p.wholeCluster()}
	resp, err := p.api.admin.ListWorkers(p.r.Context(), req)
	if err != nil {
		return nil, err
	}
	p.covers(resp.Coverage)
	all := make([]workerData, len(resp.Workers))
	for i, w := range resp.Workers {
		all[i] = p.describe(w)
	}
	var lost problemsData
	if len(resp.CrashLoops) > 0 { // otherwise the list is not worth its reads of the store
		isLost := func(found *pb.Problem) bool { return found.GetKind() == string(problem.WorkerLost) }
		lost.List = p.problemRows(p.listProblems(), isLost)
	}
	nothing := p.T["NoWorkers"]
	if function != "" {
		p.showFilter([]named{{p.T["Function"], short(function, 128)}})
		nothing = fmt.Sprintf(p.T["NoWorkersOf"], short(function, 128))
	}
	return struct {
		Workers       []workerData
		Problems      problemsData
		Next, Nothing string
	}{all, lost, p.next(resp.NextPageToken), nothing}, nil
}

// worker shows one worker at one of its balancers, with the progress of its tasks.
func (p *page) worker() (any, error) {
	id := p.r.FormValue("id")
	connections, err := p.api.findWorker(id, p.wholeCluster())
	if status.Code(err) == codes.NotFound && id != "" {
		return p.absentWorker(id)
	}
	if err != nil {
		return nil, err
	}
	isAsked := func(w *pb.Worker) bool { return w.GetNode() == p.r.FormValue("at") }
	w := connections[max(0, slices.IndexFunc(connections, isAsked))] // it may have returned to another balancer
	p.c.sightings.note(w)
	d := p.describe(w)
	p.Title, d.Running = strings.TrimSpace(p.T["Worker"]+" "+id+" "+d.At), p.running(w)
	d.WorkerFigures = p.workerTable(w)
	return d, nil
}

// findWorker returns the connections of a worker, of which there is at least one.
func (cl *clients) findWorker(id string, cluster bool) (connections []*pb.Worker, _ error) {
	for req := (&pb.ListWorkersRequest{Cluster: cluster}); ; {
		resp, err := cl.admin.ListWorkers(cl.r.Context(), req)
		if err != nil {
			return nil, err
		}
		listed := resp.GetWorkers()
		for _, w := range listed {
			if w.GetWorkerId() == id {
				connections = append(connections, w)
			}
		}
		req.PageToken = resp.GetNextPageToken()
		passed := len(listed) > 0 && listed[len(listed)-1].GetWorkerId() > id // the list is sorted by ID
		switch {
		case req.GetPageToken() != "" && !passed:
		case len(connections) > 0:
			return connections, nil
		default:
			where := cmp.Or(searched(resp.GetCoverage()), " to this balancer")
			return nil, status.Errorf(codes.NotFound, "worker %s is not connected%s", short(id, 128), where)
		}
	}
}

// describe formats a worker without its tasks.
func (lc locale) describe(w *pb.Worker) workerData {
	key, at := w.WorkerId, ""
	if w.Node != "" {
		key, at = key+"/"+url.QueryEscape(w.Node), fmt.Sprintf(lc.T["AtBalancer"], clean(w.Node))
	}
	concern := ""
	if worst := w.GetRecent(); len(worst) > 0 && worst[0].GetConcern() < pb.Concern_CONCERN_STUCK {
		concern, _ = lc.concern(worst[0])
	}
	return workerData{
		Concern: concern, Paused: w.Paused,
		Key: key, At: at, Node: w.Node, Failing: len(w.FailingFunctions) > 0, Failed: lc.number(w.TasksFailed),
		ID: w.WorkerId, Draining: w.Draining, Free: lc.number(int64(w.FreeSlots)) + " / " + lc.number(int64(w.Slots)), Done: lc.number(w.TasksDone),
		Heard: lc.span(w.LastHeardAgo), Connected: lc.span(w.ConnectedFor), About: lc.about(w), Functions: w.Functions,
		Path: workerPath(w), Offers: short(strings.Join(w.Functions, ", "), 100), Stuck: lc.number(int64(w.StuckSlots)),
		Busy:    lc.number(int64(w.Slots-w.FreeSlots)) + " / " + lc.number(int64(w.Slots)),
		BusyBar: bar(0, float64(w.Slots-w.FreeSlots), float64(w.Slots)), StuckBar: bar(0, float64(w.StuckSlots), float64(w.Slots)),
	}
}

func (p *page) running(w *pb.Worker) (all []runningData) {
	var ids []string
	for _, r := range w.Running {
		ids = append(ids, r.TaskId)
	}
	var calls map[string]bool
	if !p.update { // a new row makes the browser load the page
		calls = p.api.missingTasks(ids)
	}
	for _, r := range w.Running {
		progress := ""
		if r.ProgressPercent > 0 || r.ProgressMessage != "" {
			progress = p.decimal(r.ProgressPercent) + " % " + short(r.ProgressMessage, 100)
		}
		all = append(all, runningData{
			ID: r.TaskId, Function: r.Function, For: p.span(r.RunningFor), Progress: progress,
			Cancelled: r.Cancelled, IsCall: calls[r.TaskId],
		})
	}
	return all
}

func (lc locale) about(w *pb.Worker) string {
	parts := []string{fmt.Sprintf(lc.T["WorkerAddress"], w.Address)}
	if w.Build != "" {
		parts = append(parts, short(w.Build, 100))
	}
	for _, k := range slices.Sorted(maps.Keys(w.Labels)) {
		parts = append(parts, short(k+"="+w.Labels[k], 100))
	}
	return strings.Join(parts, " · ")
}
