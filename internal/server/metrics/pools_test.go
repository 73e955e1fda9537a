package metrics

import (
	"os"
	"strings"
	"testing"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

func TestPools_EachOutcome_IsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/balancing.md")
	if err != nil {
		t.Fatal(err)
	}
	var labels []string
	for outcome := range len(dispatch.CallRates{}) {
		labels = append(labels, dispatch.CallOutcome(outcome).String())
	}
	for _, label := range labels {
		if !strings.Contains(string(page), "\n| `"+label+"` |") {
			t.Errorf("balancing.md has no row for %s", label)
		}
	}
}

func TestAlerts_EachKindOfPoolProblem_HasOne(t *testing.T) {
	rules, err := os.ReadFile(deploy + "prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range problem.Table {
		kind := row.Kind
		if row.Area != problem.PoolsArea {
			continue
		}
		series := `reparto_pool_problems{kind="` + string(kind) + `"}`
		if kind == "worker_failing" {
			series = "(reparto_worker_failing)" // it names the worker
		}
		if !strings.Contains(string(rules), series) {
			t.Errorf("no alert reads %s", series)
		}
	}
}
