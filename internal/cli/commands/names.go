package commands

import (
	"context"
	"slices"

	"reparto/internal/cli/display"
	"reparto/internal/text/parse"
	"reparto/internal/wire/method"
)

// noteUnknown warns of a name that may be mistyped. It stays silent unless all balancers answer.
func (c *caller) noteUnknown(ctx context.Context, function string) {
	if c.noteRoute(ctx, function) {
		return
	}
	var known []string
	v := c.admin.ClusterView()
	for f, err := range v.Functions(ctx) {
		if err != nil {
			return
		}
		if f.Workers > 0 || f.Queued > 0 || f.Scheduled > 0 || f.Running > 0 {
			known = append(known, f.Name)
		}
	}
	if of := v.Coverage(); !slices.Contains(known, function) && len(of.Silent)+len(of.Outdated)+len(of.Unasked) == 0 {
		c.notef("no such function is known: %s has no worker and no unfinished task%s",
			display.Clean(function), parse.Suggestion(function, known))
	}
}

// noteRoute warns if function is a gRPC method whose calls are relayed, since its own settings then miss them.
// It reports whether it has warned.
func (c *caller) noteRoute(ctx context.Context, function string) bool {
	if _, isMethod := method.Service(function); !isMethod {
		return false
	}
	route, isRouted := method.RouteOf(function), false
	for f, err := range c.admin.ClusterView().Functions(ctx) {
		if err != nil || f.Name == function && f.Workers > 0 {
			return false
		}
		isRouted = isRouted || f.Name == route && f.Workers > 0
	}
	if isRouted {
		c.notef("This does not affect the calls of %s, which belong to the route %s: give that name instead.",
			display.Clean(function), display.Clean(route))
	}
	return isRouted
}
