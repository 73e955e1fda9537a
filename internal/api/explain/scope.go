package explain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// explainScope says, among several balancers, for which one the explanation of a queued task
// speaks, and which others have the worker that it lacks.
func (s *Explainer) explainScope(ctx context.Context, x *dispatch.Explanation) string {
	if s.Nodes == nil || x.Record.State != task.Queued || x.Holder != "" || x.Unread {
		return ""
	}
	nodes, journal := s.Nodes(), x.Record.Journal.ID
	i := slices.IndexFunc(nodes, func(n dispatch.NodeInfo) bool {
		return journal == 0 && n.Self || slices.ContainsFunc(n.Journals, func(j task.Journal) bool { return j.ID == journal })
	})
	if len(nodes) < 2 || i < 0 || nodes[i].Name == "" {
		return ""
	}
	holder := nodes[i].Name
	said := fmt.Sprintf(" Balancer %s holds the task; the queue and the workers above are those of %s.", holder, holder)
	if x.Workers+x.TooSmall+x.Peers > 0 || x.Stopping {
		return said
	}
	offering := slices.DeleteFunc(s.Offering(ctx, x.Record.Function), func(name string) bool { return name == holder })
	if slices.Sort(offering); len(offering) > 0 {
		said += fmt.Sprintf(" Workers at %s offer the function: connect them to %s too, or link the balancers.", strings.Join(offering, ", "), holder)
	}
	return said
}
