package client

import "context"

// maxAhead is the most tasks that EnqueueAll has under way.
const maxAhead = 4 * maxBatch

// pipeline is a call of EnqueueAll. It has several requests under way, which may overtake one
// another. So a request waits for the earlier ones if it has a function that they have too, unless
// the balancer has answered that the order of its tasks does not matter.
type pipeline struct {
	c       *Client
	tasks   []DurableTask
	results []Enqueued
	calls   []*enqueuing // of the tasks that are under way, by their place in tasks

	collected int // the tasks before this one have their results
	// ordered has the functions that were sent, and whether their order may matter.
	ordered map[string]bool
}

func (p *pipeline) run(ctx context.Context) []Enqueued {
	request, from, size := make([]*enqueuing, 0, min(len(p.tasks), maxBatch)), 0, 0
	for i := range p.tasks {
		k, err := p.c.newEnqueuing(ctx, &p.tasks[i])
		if err != nil {
			p.results[i] = Enqueued{ID: p.tasks[i].ID, Err: err}
			continue
		}
		if len(request) == maxBatch || len(request) > 0 && size+k.size > maxBatchBytes {
			p.send(ctx, request, from, i)
			request, from, size = request[:0], i, 0
		}
		p.calls[i], request, size = k, append(request, k), size+k.size
	}
	p.send(ctx, request, from, len(p.tasks))
	p.collect(ctx, len(p.tasks))
	return p.results
}

// send sends a request, which has the valid ones among some tasks.
func (p *pipeline) send(ctx context.Context, request []*enqueuing, from, to int) {
	p.collect(ctx, min(from, to-maxAhead))
	if several := to-from < len(p.tasks); several && p.follows(p.tasks[from:to]) {
		p.collect(ctx, from)
	}
	p.c.batch(request...)
}

// follows records the functions of a request, and reports whether it must follow the earlier ones.
func (p *pipeline) follows(tasks []DurableTask) (must bool) {
	for i := range tasks {
		must = must || p.ordered[tasks[i].Function]
	}
	if p.ordered == nil {
		p.ordered = map[string]bool{}
	}
	for i := range tasks {
		if _, sent := p.ordered[tasks[i].Function]; !sent {
			p.ordered[tasks[i].Function] = true
		}
	}
	return must
}

// collect waits for the results of the tasks before the given one.
func (p *pipeline) collect(ctx context.Context, to int) {
	for ; p.collected < to; p.collected++ {
		i := p.collected
		if p.calls[i] == nil {
			continue
		}
		r := p.c.enqueued(ctx, p.calls[i])
		if p.results[i], p.calls[i] = r, nil; p.ordered != nil && r.Err == nil {
			p.ordered[p.tasks[i].Function] = r.Ordered
		}
	}
}
