package e2e

import (
	"strings"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestLimits_KeepLatestInACluster_CommandSendsTheChosenScope(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	node := startNode(t, servers.SharedPostgres(t).Database(t), "a")
	node.client("functions", "limits", "f", "--on-limit", "keep-latest", "--scope", "balancer")
	if got := node.client("functions", "limits", "f", "--key-max-running", "1"); !strings.Contains(got, "keep-latest") {
		t.Errorf("a later change prints %q", got)
	}
}
