// Package compare judges whether a new worker answers as the old one did.
//
//	r := compare.NewReport(compare.Options{IgnoreSpace: true})
//	r.Add(recorded, compare.Answer{Text: "3", Took: took})
//	r.Finish()
package compare

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/big"
	"slices"
	"strings"
	"time"

	"reparto/internal/border/textport/traffic"
)

// maxGroups limits the groups of differences, since workers choose the reasons of their failures.
const maxGroups = 20

// Options say which answers count as the same. By default they must be equal.
type Options struct {
	// IgnoreSpace removes all white space first.
	IgnoreSpace bool
	// AsJSON compares the values of answers that are both JSON.
	AsJSON bool
}

// Answer is what the new worker made of a payload.
type Answer struct {
	// Text is as traffic.Entry.Result.
	Text string
	// Reason is set if the task has no result.
	Reason string
	Took   time.Duration
}

// Report sums up a comparison. Call Finish before reading it.
type Report struct {
	Tasks       int      `json:"tasks"`
	Same        int      `json:"same"`
	Differences []*Group `json:"differences"` // the largest group first
	// LineBreaks counts answers that are the same by the Options, but that no text client can get.
	LineBreaks int       `json:"same_with_line_breaks"`
	Recorded   Latencies `json:"recorded_latency"`
	New        Latencies `json:"new_latency"`

	o            Options
	before, took []float64
}

// Group is the differences of one kind, with the first of them.
type Group struct {
	Kind    string  `json:"kind"`
	Tasks   int     `json:"tasks"`
	Example Example `json:"example"`
}

// Example is one task with both its answers.
type Example struct {
	Line     int    `json:"line"`
	Payload  string `json:"payload"`
	Recorded string `json:"recorded"`
	New      string `json:"new"`
}

// Latencies are in seconds.
type Latencies struct {
	P50 float64 `json:"p50_seconds"`
	P99 float64 `json:"p99_seconds"`
	Max float64 `json:"max_seconds"`
}

// NewReport returns an empty Report.
func NewReport(o Options) *Report { return &Report{o: o, Differences: []*Group{}} }

// Add compares the answers to one task.
func (r *Report) Add(old traffic.Entry, a Answer) {
	r.Tasks, r.before, r.took = r.Tasks+1, append(r.before, old.Seconds), append(r.took, a.Took.Seconds())
	if r.o.same(old.Result, a.Text) {
		if r.Same++; strings.ContainsAny(a.Text, "\r\n") {
			r.LineBreaks++
		}
		return
	}
	kind := kindOf(old.Result, a)
	find := func() int { return slices.IndexFunc(r.Differences, func(g *Group) bool { return g.Kind == kind }) }
	if find() < 0 && len(r.Differences) >= maxGroups {
		kind = "other"
	}
	if find() < 0 {
		r.Differences = append(r.Differences, &Group{Kind: kind})
	}
	g := r.Differences[find()]
	if g.Tasks++; g.Tasks == 1 || old.Line < g.Example.Line {
		g.Example = Example{old.Line, old.Payload, old.Result, a.Text}
	}
}

// Finish sorts the groups and computes the latencies.
func (r *Report) Finish() {
	slices.SortFunc(r.Differences, func(a, b *Group) int {
		return cmp.Or(cmp.Compare(b.Tasks, a.Tasks), cmp.Compare(a.Example.Line, b.Example.Line))
	})
	r.Recorded, r.New = latenciesOf(r.before), latenciesOf(r.took)
}

func latenciesOf(seconds []float64) Latencies {
	if len(seconds) == 0 {
		return Latencies{}
	}
	slices.Sort(seconds)
	rank := func(percent int) float64 { return seconds[(len(seconds)*percent+99)/100-1] }
	return Latencies{rank(50), rank(99), rank(100)}
}

func kindOf(old string, a Answer) string {
	failed := func(text string) bool { return strings.HasPrefix(text, "ERROR:") }
	switch {
	case failed(old) && failed(a.Text):
		return "both fail, with different messages"
	case failed(old):
		return "only the old worker fails"
	case failed(a.Text):
		return strings.TrimSuffix("only the new worker fails: "+a.Reason, ": ")
	case Options{AsJSON: true}.same(old, a.Text) && !(Options{IgnoreSpace: true}).same(old, a.Text):
		return "the same JSON value in another form"
	case Options{IgnoreSpace: true}.same(old, a.Text):
		return "different white space"
	}
	return "different results"
}

func (o Options) same(a, b string) bool {
	withoutSpace := func(s string) string { return strings.Join(strings.Fields(s), "") }
	if a == b || o.IgnoreSpace && withoutSpace(a) == withoutSpace(b) {
		return true
	}
	return o.AsJSON && json.Valid([]byte(a)) && json.Valid([]byte(b)) && sameValue(valueOf(a), valueOf(b))
}

func valueOf(valid string) (v any) {
	d := json.NewDecoder(strings.NewReader(valid))
	d.UseNumber()
	_ = d.Decode(&v) // it is valid
	return v
}

func sameValue(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && (a == b || sameNumber(a, b))
	default:
		return a == b
	}
}

// sameNumber compares exactly: 1.0 is 1, but no digit is rounded away. It takes no exponent of more
// than three digits, for which that would need much memory.
func sameNumber(a, b json.Number) bool {
	var values [2]big.Rat
	for i, n := range []json.Number{a, b} {
		if e := strings.IndexAny(string(n), "eE"); len(n) > 10_000 || e >= 0 && len(strings.TrimLeft(string(n[e+1:]), "+-0")) > 3 {
			return false
		}
		values[i].SetString(string(n))
	}
	return values[0].Cmp(&values[1]) == 0
}
