package link

import (
	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/forward"
)

// A worker that forwards to an HTTP server has an offer of its own, with its tag. So an owner routes a tagged request
// to that offer as it would to a worker of its own, and the peer gives the request to no other worker.

// workerTagOf returns the tag of the offer if the assignment is a request for a session of that worker, and otherwise
// "". A request with another tag is one whose worker is gone.
func (r *remote) workerTagOf(a *dispatch.Assignment) string {
	if r.tag == "" || forward.TagIn(a.Metadata) != r.tag {
		return ""
	}
	return r.tag
}

// requestTraitsOf returns the traits of an owner's task. Its metadata has the same tag as Task.worker_tag, if any.
func requestTraitsOf(t *linkpb.Task) (traits task.RequestTraits) {
	if t.GetWorkerTag() != "" {
		traits |= task.Tagged
	}
	if forward.StaysOpen(t.GetFunction(), t.GetMetadata()) {
		traits |= task.StaysOpen
	}
	return traits
}

func awayToWire(workers []dispatch.AwayWorker) (all []*linkpb.AwayWorker) {
	for _, w := range workers {
		all = append(all, &linkpb.AwayWorker{Tag: w.Tag, Functions: w.Functions})
	}
	return all
}

func awayFromWire(workers []*linkpb.AwayWorker) (all []dispatch.AwayWorker) {
	for _, w := range workers {
		all = append(all, dispatch.AwayWorker{Tag: w.GetTag(), Functions: w.GetFunctions()})
	}
	return all
}
