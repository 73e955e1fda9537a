package explain

import (
	"context"
	"fmt"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

const (
	// maxExplainedOpen is how many open dependencies an explanation names.
	maxExplainedOpen = 5
	// maxExplainedDepth is how many steps it follows towards the task that holds up the others.
	maxExplainedDepth = 8
)

// explainAfter adds the dependencies or the awaited children of a task to its explanation.
func (s *Explainer) explainAfter(ctx context.Context, to *pb.ExplainTaskResponse, r *task.Record) (err error) {
	if r.Cause() != nil {
		to.Explanation += " A retry of this task also retries the dependencies that did not succeed."
	}
	if to.Waiting, err = s.Awaited(ctx, r); to.Waiting == nil {
		return err
	}
	open := to.Waiting.GetTaskIds()
	names := strings.Join(open[:min(len(open), maxExplainedOpen)], ", ")
	if more := int(to.Waiting.GetOpen()) - maxExplainedOpen; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	says := "It waits for its dependency " + names + "."
	if r.AwaitsChildren() {
		says = "Its handler waits for children: " + names + "."
	} else if n := r.After().Count; n > 1 {
		says = fmt.Sprintf("It waits for %d of its %d dependencies: %s.", to.Waiting.GetOpen(), n, names)
	}
	to.Explanation = strings.TrimSpace(says + " " + to.Explanation + s.explainObstacle(ctx, r.Owner, open[0]))
	return nil
}

// explainObstacle explains a dependency. If that waits too, it follows its first open one. It says
// nothing of a task that it can't read.
func (s *Explainer) explainObstacle(ctx context.Context, owner, id string) (says string) {
	for range maxExplainedDepth {
		x, err := s.Backend.ExplainTask(ctx, id)
		if err != nil || x.Record.Owner != owner || !s.Sees(x.Record) {
			break
		}
		if !x.Record.Waiting() && !x.Record.AwaitsChildren() {
			return says + fmt.Sprintf(" About task %s: %s", id, State(x, s.WhyNot(x.Record)))
		}
		waiting, _ := s.Awaited(ctx, x.Record)
		if waiting == nil {
			break
		}
		says += fmt.Sprintf(" Task %s waits for %s.", id, waiting.GetTaskIds()[0])
		id = waiting.GetTaskIds()[0]
	}
	return says
}
