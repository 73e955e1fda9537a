package metrics

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors"
	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"reparto/internal/border/outbox"
	"reparto/internal/border/textport"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/engine/payloads"
	"reparto/internal/engine/scheduler"
	"reparto/internal/store/memory"
	"reparto/internal/text/pagetest"
)

const metricsPage = "docs/reference/metrics.md"

// section is a part of the page. Its metrics exist under the same condition.
type section struct {
	heading, introduction string
	families              []*dto.MetricFamily
}

// sections turns on one feature after another, and returns the metrics that each feature adds.
func sections(t *testing.T) (parts []section) {
	t.Helper()
	m := New(Build{})
	gatherers := prometheus.Gatherers{m.registry}
	seen := map[string]bool{}
	add := func(heading, introduction string) {
		families, err := gatherers.Gather()
		if err != nil {
			t.Fatal(err)
		}
		s := section{heading: heading, introduction: introduction}
		for _, f := range families {
			name := f.GetName()
			isOfLibrary := strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_")
			if !seen[name] && !isOfLibrary {
				s.families = append(s.families, f)
			}
			seen[name] = true
		}
		parts = append(parts, s)
	}

	m.Watch(all{}, all{}, all{})
	m.WatchMemory(&account.Account{})
	m.WatchOutput(func() output.Stats { return output.Stats{} })
	m.HTTPRequest("GET /v1/tasks", 200, time.Second)
	m.Store(memory.New())
	add("Tasks, workers and store", "Every balancer has these metrics.")

	m.calls.ServerReporter(t.Context(), interceptors.CallMeta{})
	add("gRPC", "Every balancer has these metrics too. They are named as in "+
		"[go-grpc-middleware](https://github.com/grpc-ecosystem/go-grpc-middleware/tree/main/providers/prometheus).")

	schedules := map[string]scheduler.Stats{"s": {Next: time.Now()}}
	m.WatchSchedules(func() map[string]scheduler.Stats { return schedules }, 0)
	add("Schedules", "The first `--metrics-schedules` [schedules](docs/guides/cron-jobs.md) that the balancer sees "+
		"have series of their own, until they are deleted. The others share the label `_other`, with the sum of "+
		"their counters.")

	m.WatchText(func() textport.Counters { return textport.Counters{} })
	add("Text ports", "A balancer with text ports of its own has these metrics.")

	m.WatchBlobs(func() payloads.Counts { return payloads.Counts{} })
	add("Blob store", "A balancer with [`--blobs`](docs/operate/blob-store.md) has these metrics.")

	m.WatchLink(func() Link { return Link{} })
	add("Link", "A balancer with [`--link`](docs/operate/link.md) has these metrics.")

	m.WatchCluster(Cluster{
		Sharing:     func() dispatch.Sharing { return dispatch.Sharing{Held: []task.Journal{{ID: 1, Epoch: 1}}} },
		Connections: func() (busy, idle int, waited time.Duration) { return 0, 0, 0 },
	})
	add("Shared store", "A balancer with [`--store postgres://…`](docs/operate/cluster.md) has these metrics.")

	gatherers = append(gatherers, metricsOfEmptyOutbox(t))
	add("Outbox", "A balancer that [relays the outbox](docs/guides/transactions.md) has these metrics, and so does "+
		"`reparto-outbox --http`. All relays of a database report the same gauges.")
	return parts
}

func metricsOfEmptyOutbox(t *testing.T) prometheus.Gatherer {
	t.Helper()
	readNothing := func(context.Context, func(context.Context, *pgx.Conn) error) error { return nil }
	relay := outbox.NewRelay(nil, outbox.Options{Lend: readNothing, Log: slog.New(slog.DiscardHandler)})
	gatherer, err := relay.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return gatherer
}

// exported returns the metrics of all sections by name.
func exported(t *testing.T) map[string]*dto.MetricFamily {
	t.Helper()
	byName := map[string]*dto.MetricFamily{}
	for _, s := range sections(t) {
		for _, f := range s.families {
			byName[f.GetName()] = f
		}
	}
	return byName
}

func TestMetrics_Documentation_IsCurrent(t *testing.T) {
	var text strings.Builder
	for _, s := range sections(t) {
		fmt.Fprintf(&text, "\n### %s\n\n%s\n\n", s.heading, s.introduction)
		text.WriteString("| metric | type | labels | meaning, and what to do |\n|---|---|---|---|\n")
		for _, f := range s.families {
			var labels []string
			for _, label := range f.GetMetric()[0].GetLabel() {
				labels = append(labels, "`"+label.GetName()+"`")
			}
			fmt.Fprintf(&text, "| `%s` | %s | %s | %s |\n",
				f.GetName(), strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), asMarkdown(f))
		}
	}
	pagetest.Compare(t, metricsPage, "metrics", withRelativeLinks(t, metricsPage, text.String()))
}

var (
	// markedUp matches what plain help can't mark: a page, a command, a flag, a name with an underscore or in
	// capitals, or a word before a colon, which may be the value of a label.
	markedUp = regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?|reparto [a-z]+( --[a-z]+ [a-z]+)?|--[a-z-]+|` +
		`\w*_\w+|[A-Z]{6,}|\w+:`)
	rootLink = regexp.MustCompile(`\]\(docs/[^)#]+`)
)

// asMarkdown returns the help of a metric as the cell of a table.
func asMarkdown(f *dto.MetricFamily) string {
	values := labelValues(f)
	help := markedUp.ReplaceAllStringFunc(f.GetHelp(), func(found string) string {
		word, hasColon := strings.CutSuffix(found, ":")
		switch {
		case strings.HasPrefix(found, "docs/"):
			file, _, _ := strings.Cut(path.Base(found), "#")
			return "[" + file + "](" + found + ")"
		case !hasColon:
			return "`" + found + "`"
		case slices.Contains(values, word):
			return "`" + word + "`:"
		}
		return found
	})
	return strings.ReplaceAll(help, "|", `\|`)
}

// withRelativeLinks converts the links that begin at the root of the repository for a page.
func withRelativeLinks(t *testing.T, page, text string) string {
	t.Helper()
	return rootLink.ReplaceAllStringFunc(text, func(link string) string {
		relative, err := filepath.Rel(path.Dir(page), strings.TrimPrefix(link, "]("))
		if err != nil {
			t.Fatal(err)
		}
		return "](" + filepath.ToSlash(relative)
	})
}

// labelValues returns the values that a metric has for the labels whose values come from a fixed list.
func labelValues(f *dto.MetricFamily) (values []string) {
	open := []string{"function", "worker_id", "schedule", "journal", "route", "status", "code"}
	for _, series := range f.GetMetric() {
		for _, label := range series.GetLabel() {
			isOpen := slices.Contains(open, label.GetName()) || strings.HasPrefix(label.GetName(), "grpc_")
			if !isOpen && label.GetValue() != "" {
				values = append(values, label.GetValue())
			}
		}
	}
	return values
}

func TestMetrics_EachValueOfALabel_IsInTheHelp(t *testing.T) {
	for name, f := range exported(t) {
		if slices.Contains(problemMetrics, name) { // the page of problems has their values
			continue
		}
		words := regexp.MustCompile(`\w+`).FindAllString(f.GetHelp(), -1)
		for _, value := range labelValues(f) {
			isRefusal := strings.HasSuffix(name, "_refused_total") // the contract lists all reasons
			if !isRefusal && !slices.Contains(words, value) {
				t.Errorf("the help of %s does not explain %s", name, value)
			}
		}
	}
}

// The page has only what sections turns on. So this test looks for declarations in the source: in this package, and in
// each other file that uses Prometheus.
func TestMetrics_EachDeclaration_IsOnThePage(t *testing.T) {
	declaration := regexp.MustCompile(`(?:describe\(\s*"|"reparto_)(\w+)"`)
	onPage, declared := exported(t), map[string]bool{}
	tree := os.DirFS("../..")
	err := fs.WalkDir(tree, ".", func(file string, _ fs.DirEntry, err error) error {
		if file == "lab" {
			return fs.SkipDir
		}
		if err != nil || path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			return err
		}
		raw, err := fs.ReadFile(tree, file)
		source := string(raw)
		if path.Dir(file) == "server/metrics" || strings.Contains(source, `"github.com/prometheus/client_golang/`) {
			for _, found := range declaration.FindAllStringSubmatch(source, -1) {
				declared["reparto_"+found[1]] = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range declared {
		if onPage[name] == nil {
			t.Errorf("%s is not on the page: give it a value in the function sections", name)
		}
	}
	for name := range onPage {
		if strings.HasPrefix(name, "reparto_") && !declared[name] {
			t.Errorf("this test does not find the declaration of %s, so it would miss others of that form", name)
		}
	}
}
