package metrics

import (
	"os"
	"strings"
	"testing"

	"reparto/internal/engine/dispatch"
)

func TestPools_EachKindAndOutcome_IsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/balancing.md")
	if err != nil {
		t.Fatal(err)
	}
	var labels []string
	for _, kind := range dispatch.ProblemKinds() {
		labels = append(labels, string(kind))
	}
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
	for _, kind := range dispatch.ProblemKinds() {
		series := `reparto_pool_problems{kind="` + string(kind) + `"}`
		if kind == "worker_failing" {
			series = "(reparto_worker_failing)" // it names the worker
		}
		if !strings.Contains(string(rules), series) {
			t.Errorf("no alert reads %s", series)
		}
	}
}
