package metrics

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"go.yaml.in/yaml/v4"

	"reparto/internal/engine/problem"
	"reparto/internal/text/pagetest"
)

const problemsPage = "docs/reference/problems.md"

// problemMetrics have series for the kinds of problems, with the label kind.
var problemMetrics = []string{"reparto_problems", "reparto_pool_problems", "reparto_stalls"}

// ownMetrics has the kinds whose alerts read other metrics than problemMetrics.
var ownMetrics = map[problem.Kind][]string{
	problem.StoreFails:    {"reparto_store_up"},
	problem.LinkFails:     {"reparto_link_up"},
	problem.Outbox:        {"reparto_outbox_oldest_seconds", "reparto_outbox_refused_rows"},
	problem.WorkerFailing: {"reparto_worker_failing"},
	problem.TasksFailed:   {"reparto_tasks_unhandled_total"},
}

func TestProblems_Documentation_IsCurrent(t *testing.T) {
	rules, families := readAlerts(t), exported(t)
	var text strings.Builder
	text.WriteString("\n| kind | area | severity | listed while | alert |\n|---|---|---|---|---|\n")
	for _, row := range problem.Table {
		alerts := alertsOf(row.Kind, rules, families)
		if row.Listed == "" {
			t.Errorf("the row of %s does not say when it is Listed", row.Kind)
		}
		if row.Severity == problem.Severe && len(alerts) == 0 {
			t.Errorf("%s is severe, and raises no alert of alerts.yml", row.Kind)
		}
		fmt.Fprintf(&text, "| `%s` | `%s` | %s | %s | %s |\n",
			row.Kind, row.Area, row.Severity, row.Listed, strings.Join(alerts, "; "))
	}
	pagetest.Compare(t, problemsPage, "problems", withRelativeLinks(t, problemsPage, text.String()))
}

// alertRule is a rule of alerts.yml.
type alertRule struct{ Alert, Expr, For string }

func readAlerts(t *testing.T) (rules []alertRule) {
	t.Helper()
	raw, err := os.ReadFile(deploy + "prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

func (r alertRule) String() string {
	if r.For == "" {
		return "`" + r.Alert + "` at once"
	}
	return "`" + r.Alert + "` after " + strings.NewReplacer("s", " s", "m", " min", "h", " h").Replace(r.For)
}

var (
	selector = regexp.MustCompile(`(reparto_\w+)(\{[^}]*\})?`)
	matcher  = regexp.MustCompile(`(\w+)\s*(=~|!~|!=|=)\s*"([^"]*)"`)
)

// alertsOf describes the alerts that a kind of problem raises.
func alertsOf(kind problem.Kind, rules []alertRule, families map[string]*dto.MetricFamily) (alerts []string) {
	for _, rule := range rules {
		for _, found := range selector.FindAllStringSubmatch(rule.Expr, -1) {
			metric, matchers := found[1], found[2]
			isSelected := func(series *dto.Metric) bool {
				return selects(`kind="`+string(kind)+`"`+matchers, series)
			}
			readsProblems := slices.Contains(problemMetrics, metric)
			switch {
			case slices.Contains(ownMetrics[kind], metric):
				alerts = append(alerts, fmt.Sprintf("%s, by `%s`", rule, metric))
			case readsProblems && slices.ContainsFunc(families[metric].GetMetric(), isSelected):
				alerts = append(alerts, rule.String())
			}
		}
	}
	return alerts
}

// selects reports whether a series satisfies all label matchers in a text of PromQL.
func selects(matchers string, series *dto.Metric) bool {
	labels := map[string]string{}
	for _, label := range series.GetLabel() {
		labels[label.GetName()] = label.GetValue()
	}
	for _, found := range matcher.FindAllStringSubmatch(matchers, -1) {
		name, operator, pattern := found[1], found[2], found[3]
		if !strings.HasSuffix(operator, "~") {
			pattern = regexp.QuoteMeta(pattern)
		}
		matches := regexp.MustCompile("^(?:" + pattern + ")$").MatchString(labels[name])
		isNegated := strings.HasPrefix(operator, "!")
		if matches == isNegated {
			return false
		}
	}
	return true
}
