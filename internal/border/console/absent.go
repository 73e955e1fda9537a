package console

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
)

// A balancer forgets a worker when it leaves, and a function with its last worker. The page of either then says so, and
// stays live, so that it shows the worker or function again when that returns.

// absentData is the data of the template "absent".
type absentData struct {
	Sentences []string
	// Successors are the workers that may be the absent one after a restart under a new ID.
	Successors []link
	Links      []link
}

// absentFunction describes a function that no covered balancer knows.
func (p *page) absentFunction(name string, covered *pb.Coverage) *absentData {
	p.covers(covered)
	p.isAbsent, p.Title = true, short(name, 128)
	query := url.Values{"function": {name}}.Encode()
	return &absentData{
		Sentences: []string{fmt.Sprintf(p.T["FunctionIsAbsent"], short(name, 128)), p.T["FollowsFunction"]},
		Links: []link{
			{Name: p.T["Tasks"], Path: tasksPath(name, "")},
			{Name: p.T["FailedTasks"], Path: "/console/failures?" + query},
			{Name: p.T["Functions"], Path: "/console/functions"},
		},
	}
}

// absentWorker describes a worker that is connected to no covered balancer.
func (p *page) absentWorker(id string) (*absentData, error) {
	last, wasSeen := p.c.sightings.find(id)
	req := &pb.ListWorkersRequest{Function: last.function, PageSize: successorPage, Cluster: p.wholeCluster()}
	resp, err := p.api.admin.ListWorkers(p.r.Context(), req)
	if err != nil {
		return nil, err
	}
	p.covers(resp.GetCoverage())
	p.isAbsent, p.Title = true, p.T["Worker"]+" "+short(id, 128)
	d := &absentData{Links: []link{
		{Name: p.T["Tasks"], Path: (&filter{Worker: id}).withChildren().path()},
		{Name: p.T["Workers"], Path: "/console/workers"},
	}}
	what, away := fmt.Sprintf(p.T["WorkerIsAbsent"], short(id, 128)), time.Since(last.at)
	if wasSeen {
		word := "WorkerHasLeft"
		if last.wasDraining {
			word = "WorkerHasDrained"
		}
		what = fmt.Sprintf(p.T[word], short(id, 128), p.wholeSeconds(durationpb.New(away)))
	}
	d.Sentences = []string{what, p.T["FollowsWorker"]}
	for _, w := range resp.GetWorkers() {
		if wasSeen && last.isLike(w) && w.GetConnectedFor().AsDuration() < away {
			d.Successors = append(d.Successors, link{Name: w.GetWorkerId(), Path: workerPath(w)})
		}
	}
	return d, nil
}

const (
	// maxSightings limits the workers that a console remembers. Each takes less than 1 KiB.
	maxSightings = 64
	// successorPage is how many workers are searched for a successor.
	successorPage = 200
)

// sighting is a worker as its page has shown it last.
type sighting struct {
	id, host    string
	function    string // the first one that it offered
	at          time.Time
	wasDraining bool
}

func hostOf(w *pb.Worker) string {
	host, _, _ := net.SplitHostPort(w.GetAddress()) // empty for a Unix socket
	return host
}

func (s *sighting) isLike(w *pb.Worker) bool {
	return hostOf(w) == s.host && slices.Contains(w.GetFunctions(), s.function)
}

// sightings has the workers whose pages were shown last. Its methods may be called concurrently.
type sightings struct {
	mu  sync.Mutex
	all []sighting // the oldest first
}

// note records that a worker is connected now.
func (s *sightings) note(w *pb.Worker) {
	seen := sighting{id: w.GetWorkerId(), host: hostOf(w), at: time.Now(), wasDraining: w.GetDraining()}
	if functions := w.GetFunctions(); len(functions) > 0 {
		seen.function = functions[0]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(old sighting) bool { return old.id == seen.id })
	s.all = append(s.all[max(0, len(s.all)+1-maxSightings):], seen)
}

// noteDrain records that a worker was asked to drain. An idle one leaves before any page can show that.
func (s *sightings) noteDrain(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.index(id); i >= 0 {
		s.all[i].wasDraining, s.all[i].at = true, time.Now()
	}
}

func (s *sightings) find(id string) (_ sighting, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.index(id); i >= 0 {
		return s.all[i], true
	}
	return sighting{}, false
}

// index returns -1 for an unknown ID. The caller holds s.mu.
func (s *sightings) index(id string) int {
	return slices.IndexFunc(s.all, func(seen sighting) bool { return seen.id == id })
}
