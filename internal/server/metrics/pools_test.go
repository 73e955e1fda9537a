package metrics

import (
	"os"
	"strings"
	"testing"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

func TestPools_EachOutcome_IsExplainedInTheHelp(t *testing.T) {
	help := exported(t)["reparto_function_calls_total"].GetHelp()
	for outcome := range len(dispatch.CallRates{}) {
		if label := dispatch.CallOutcome(outcome).String(); !strings.Contains(help, ". "+label+": ") {
			t.Errorf("the help has no sentence for %s", label)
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
