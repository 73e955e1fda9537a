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

func drainPath(id string) string { return "/console/drain?id=" + url.QueryEscape(id) }

// drainData is the data of the template "drain".
type drainData struct {
	ID, Shown   string
	Connections []workerData
	// Possible means that the worker still takes tasks from a balancer.
	Possible bool
}

// askDrain shows the question before a drain, with the worker's connections to all balancers.
func (p *page) askDrain() (any, error) {
	id := p.r.FormValue("id")
	connections, err := p.api.findWorker(id, true)
	if err != nil {
		return nil, err
	}
	p.Title = fmt.Sprintf(p.T["DrainWorker"], id)
	d := &drainData{ID: id, Shown: workerVersion(connections)}
	for _, w := range connections {
		d.Connections = append(d.Connections, p.describe(w))
		d.Possible = d.Possible || !w.GetDraining()
	}
	return d, nil
}

func (a *action) drain() (outcome, error) {
	resp, err := a.api.admin.DrainWorker(a.r.Context(), &pb.DrainWorkerRequest{WorkerId: a.subject.name})
	if err != nil {
		return outcome{}, err
	}
	unreached := slices.Concat(resp.GetCoverage().GetSilentNodes(), resp.GetCoverage().GetOutdatedNodes())
	if len(unreached) > 0 {
		const partly = "the worker is drained at %s only; %s could not be reached: drain it there too"
		reached := strings.Join(resp.GetNodes(), ", ")
		return outcome{}, status.Errorf(codes.Unavailable, partly, reached, strings.Join(unreached, ", "))
	}
	a.sightings.noteDrain(a.subject.name)
	result := a.done("HasDrained")
	result.next = a.subject.list
	return result, nil
}
