package console

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// workerData is a worker in the templates "workers" and "worker".
type workerData struct {
	ID                           string
	Draining                     bool
	Free, Done, Heard, Connected string
	Stuck                        string // slots held by handlers that have outlived their attempts
	// About has the worker's address, build and labels.
	About        string
	Functions    []string
	RunningTitle string
	Running      []runningData
}

type runningData struct{ ID, Function, For, Progress string }

func (p *page) workers() (any, error) {
	resp, err := p.admin.ListWorkers(p.r.Context(), &pb.ListWorkersRequest{PageSize: 50, PageToken: p.r.FormValue("page"), Function: p.r.FormValue("function")})
	if err != nil {
		return nil, err
	}
	all := make([]workerData, len(resp.Workers))
	for i, w := range resp.Workers {
		all[i] = p.describe(w)
		if !p.update {
			all[i].Running = p.running(w)
		}
	}
	return struct {
		Workers []workerData
		Next    string
	}{all, p.next(resp.NextPageToken)}, nil
}

// worker shows one worker, with the progress of its tasks.
func (p *page) worker() (any, error) {
	id := p.r.FormValue("id")
	for token := ""; ; {
		resp, err := p.admin.ListWorkers(p.r.Context(), &pb.ListWorkersRequest{PageToken: token})
		if err != nil {
			return nil, err
		}
		for _, w := range resp.Workers {
			if w.WorkerId == id {
				d := p.describe(w)
				p.Title, d.Running = p.T["Worker"]+" "+id, p.running(w)
				return d, nil
			}
		}
		if token = resp.NextPageToken; token == "" {
			return nil, status.Errorf(codes.NotFound, "worker %s is not connected to this balancer", short(id, 128))
		}
	}
}

// describe formats a worker without its tasks.
func (p *page) describe(w *pb.Worker) workerData {
	return workerData{
		ID: w.WorkerId, Draining: w.Draining, Free: p.number(int64(w.FreeSlots)) + " / " + p.number(int64(w.Slots)), Done: p.number(w.TasksDone),
		Heard: p.span(w.LastHeardAgo), Connected: p.span(w.ConnectedFor), About: p.about(w), Functions: w.Functions,
		RunningTitle: fmt.Sprintf(p.T["RunningThen"], p.number(int64(w.Slots-w.FreeSlots))), Stuck: p.number(int64(w.StuckSlots)),
	}
}

func (p *page) running(w *pb.Worker) (all []runningData) {
	for _, r := range w.Running {
		progress := ""
		if r.ProgressPercent > 0 || r.ProgressMessage != "" {
			progress = p.decimal(r.ProgressPercent) + " % " + short(r.ProgressMessage, 100)
		}
		all = append(all, runningData{r.TaskId, r.Function, p.span(r.RunningFor), progress})
	}
	return all
}

func (p *page) about(w *pb.Worker) string {
	parts := []string{fmt.Sprintf(p.T["WorkerAddress"], w.Address)}
	if w.Build != "" {
		parts = append(parts, short(w.Build, 100))
	}
	for _, k := range slices.Sorted(maps.Keys(w.Labels)) {
		parts = append(parts, short(k+"="+w.Labels[k], 100))
	}
	return strings.Join(parts, " · ")
}

func (p *page) drain() (next string, err error) {
	_, err = p.admin.DrainWorker(p.r.Context(), &pb.DrainWorkerRequest{WorkerId: p.r.PostFormValue("worker")})
	return "/console/workers?notice=HasDrained", err
}
