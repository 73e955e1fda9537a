package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
)

// document is the result of a part.
type document struct {
	title    string
	details  grid   // for the terminal
	legend   string // of details
	summary  grid   // for docs/benchmarks.md
	losses   string // a sentence about tasks without a result
	plots    []plotted
	versions string // of the systems; empty: of all that are installed
}

// grid holds the cells of a table.
type grid struct {
	head []string
	body [][]string
}

func (g grid) writer() table.Writer {
	t := table.NewWriter()
	t.SetStyle(table.StyleLight)
	row := func(cells []string) (r table.Row) {
		for _, c := range cells {
			r = append(r, c)
		}
		return r
	}
	t.AppendHeader(row(g.head))
	for _, cells := range g.body {
		t.AppendRow(row(cells))
	}
	return t
}

const closing = "<!-- /bench-peers -->"

// publish prints a part's details and, with -write, writes its summary to the documentation.
func (o options) publish(name string, m machine, d document) error {
	fmt.Printf("\n%s: %s\n%s\n%s\n%s\n", name, d.title, m, d.details.writer().Render(), d.legend)
	if !o.write {
		return nil
	}
	return d.write(filepath.Join(top(), "docs"), name, m)
}

// write puts a part's summary into benchmarks.md of the directory docs, and its plots
// into plots.
func (d document) write(docs, name string, m machine) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s.\n\n%s\n", strings.ToUpper(d.title[:1]), d.title[1:], d.summary.writer().RenderMarkdown())
	for _, p := range d.plots {
		file := name + "-" + p.name + ".svg"
		if err := p.save(filepath.Join(docs, "plots", file)); err != nil {
			return err
		}
		fmt.Fprintf(&b, "\n![%s](plots/%s)\n", p.title, file)
	}
	fmt.Fprintf(&b, "\n%s\n", strings.TrimSpace(d.losses+" "+m.String()))
	page := filepath.Join(docs, "benchmarks.md")
	old, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	text, err := replaced(string(old), name, b.String())
	if err != nil {
		return fmt.Errorf("%s: %w", page, err)
	}
	return os.WriteFile(page, []byte(text), 0o644)
}

// replaced returns the page with text between the markers of a part.
func replaced(page, name, text string) (string, error) {
	opening := "<!-- bench-peers:" + name + " -->"
	before, rest, ok := strings.Cut(page, opening)
	if !ok {
		return "", fmt.Errorf("no %s", opening)
	}
	_, after, ok := strings.Cut(rest, closing)
	if !ok {
		return "", fmt.Errorf("no %s after %s", closing, opening)
	}
	return before + opening + "\n" + text + closing + after, nil
}

// document returns the tables of a part. The details have a line for each row at each point.
func (p part) document(results []result) document {
	d := document{
		title: p.title,
		details: grid{head: []string{
			p.axis, "", "tasks/s (lowest to highest)", "of " + strings.Trim(strings.ReplaceAll(p.base, "Reparto, ", ""), "*"), "the same, per CPU",
			"p50", "p99", "p99.9", "broker", "client", "workers", "broker's memory", "lost",
		}},
		legend: fmt.Sprintf("*broker, client, workers*: CPU seconds for 100,000 tasks. *per CPU*: the ratio of tasks for each CPU second of all processes together. "+
			"*broker's memory*: the most that was resident. *lost*: no result %v after the window, in all rounds"+p.lossy(), patience),
	}
	var names []string
	for _, r := range p.rows {
		if slices.ContainsFunc(results, func(s result) bool { return s.Row == r.name }) {
			names = append(names, r.name)
		}
	}
	var labels []string
	for _, at := range p.points {
		labels = append(labels, at.Label)
		for _, name := range names {
			if of := pick(results, name, at.Label); len(of) > 0 {
				d.details.body = append(d.details.body, append([]string{at.Label, name}, cells(of, pick(results, p.base, at.Label))...))
			}
		}
	}
	d.summary, d.losses = p.summary(names, results), losses(names, results)
	if p.name == headline {
		d.plots = []plotted{
			{"rate", "Tasks a second, by " + p.axis, "tasks a second", names, labels, results, func(r result) float64 { return r.Rate }},
		}
	}
	return d
}

// lossy describes what else counts as lost if clients continue without a result.
func (p part) lossy() string {
	if slices.ContainsFunc(p.rows, func(r row) bool { return r.way == lossy }) {
		return fmt.Sprintf("; of Python: or none within %v, when its client dials again.", textPatience)
	}
	return "."
}

func cells(of, base []result) []string {
	rate := func(r result) float64 { return r.Rate }
	perCPU := func(r result) float64 { return 1 / max(r.allCPU(), 1e-9) }
	lost := uint64(0)
	for _, r := range of {
		lost += r.Lost
	}
	s := func(v func(result) float64) string { return fmt.Sprintf("%.2f s", medianOf(of, v)) }
	us := func(v func(result) float64) string { return duration(medianOf(of, v)) }
	return []string{
		spreadOf(values(of, rate), count), ratio(of, base, rate), ratio(of, base, perCPU),
		us(func(r result) float64 { return r.P50 }), us(func(r result) float64 { return r.P99 }), us(func(r result) float64 { return r.P999 }),
		s(func(r result) float64 { return r.BrokerCPU }), s(func(r result) float64 { return r.ClientCPU }), s(func(r result) float64 { return r.WorkerCPU }),
		peakMemory(of),
		fmt.Sprint(lost),
	}
}
