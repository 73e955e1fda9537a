package commands

import (
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit/oldbalancer"
	"reparto/internal/wire/feature"
)

func TestCommands_OldBalancer_ShowItsStateOrAreRefused(t *testing.T) {
	upgraded := startBalancer(t, nil)
	old := &balancer{address: oldbalancer.Start(t, upgraded.address).Address}
	old.want(t, cli.OK, "SERVING\n", "health")
	old.want(t, cli.OK, "This balancer works alone.*", "nodes")
	for _, line := range []string{
		"submit sum 1,2", "enqueue sum 1,2", "run sum 1,2", "run --follow sum 1,2", "get a", "wait a", "tree a",
		"list", "cancel a", "workers", "functions", "schedule list",
	} {
		old.want(t, cli.Failed, ".*the balancer at .* "+feature.TooOld+".*", strings.Fields(line)...)
	}
	upgraded.want(t, cli.OK, "", "list", "--output", "json")
}
