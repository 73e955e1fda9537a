package balance

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// TestTranscripts_WithAStore_MatchFiles plays testdata/durable/*.txt, which have the form of the other
// transcripts. Here the State has a store, and nothing is written or read until a fact says so.
//
//	options window=2                                       first, for New
//	enqueue t1 … [key=K] [delay=1m]                        durable tasks of one function
//	keep-latest                                            for that function
//	join [slots=1] · result t1 [retry=1m] · tick 5s
//	write · read                                           what the State asks of the store
//	adopt                                                  an empty State takes the store over
func TestTranscripts_WithAStore_MatchFiles(t *testing.T) {
	matchTranscripts(t, "testdata/durable/*.txt", func(t *testing.T) player {
		return &durableTranscript{transcript: transcript{t: t}}
	})
}

// durableTranscript is one file being played. It uses transcript only to read settings.
type durableTranscript struct {
	transcript
	rig      *coldRig
	reported int             // how many starts of the rig are printed
	ended    map[string]bool // the tasks whose outcomes are printed
}

func (p *durableTranscript) play(line []string) {
	names, set := words(line[1:])
	r := p.rig
	switch line[0] {
	case "options":
		p.rig = newColdRig(p.t, Options{Window: p.int(set, "window", 0)})
		p.ended = map[string]bool{}
		return
	case "keep-latest":
		r.limits = map[string]task.FunctionLimits{"f": latest}
		r.s.LimitFunction(r.now, "f", r.limits["f"])
	case "enqueue":
		for _, name := range names {
			p.enqueue(name, set)
		}
	case "join":
		r.join("f", p.int(set, "slots", 1), 0)
	case "result":
		p.result(names[0], set)
	case "tick":
		r.now = r.now.Add(p.span(map[string]string{"": names[0]}, "", 0))
		r.s.Tick(r.now)
	case "write":
		r.write()
	case "read":
		r.read()
	case "adopt":
		r.adoptBeside(0)
	default:
		p.t.Fatalf("no such fact: %s", line[0])
	}
	r.step()
	if err := r.s.Check(); err != nil {
		p.t.Fatalf("after %q: %v", line, err)
	}
}

func (p *durableTranscript) enqueue(name string, set map[string]string) {
	r := p.rig
	t := r.task(0, set["key"])
	t.ID = name
	if delay := p.span(set, "delay", 0); delay > 0 {
		t.Durable.RunAt = r.now.Add(delay)
	}
	if _, _, err := r.s.Submit(r.now, t); err != nil {
		p.t.Fatal(err)
	}
	r.now = r.now.Add(time.Microsecond)
}

func (p *durableTranscript) result(name string, set map[string]string) {
	i := slices.IndexFunc(p.rig.running, func(e Effect) bool { return e.TaskID == name })
	if i < 0 {
		p.t.Fatalf("no worker has %s", name)
	}
	var failure *task.Failure
	if after := p.span(set, "retry", 0); after > 0 {
		failure = &task.Failure{Retry: true, RetryAfter: after}
	}
	p.rig.answer(i, failure)
}

// report prints the starts and outcomes that are on disk since the last report, and then where the tasks are.
func (p *durableTranscript) report(out *strings.Builder) {
	r := p.rig
	for _, id := range slices.Sorted(maps.Keys(r.outcomes)) {
		if !p.ended[id] {
			fmt.Fprintf(out, "finish %s: %v\n", id, r.outcomes[id])
			p.ended[id] = true
		}
	}
	for _, id := range r.started["f"][p.reported:] {
		fmt.Fprintf(out, "assign %s\n", id)
		p.reported++
	}
	for _, id := range slices.Sorted(maps.Keys(r.s.tasks.byID)) {
		e := r.s.tasks.byID[id]
		fmt.Fprintf(out, "in memory: %s, %v", id, e.state)
		if e.waitsFor != 0 {
			fmt.Fprintf(out, " for %v", e.waitsFor)
		}
		fmt.Fprintln(out)
	}
	fmt.Fprintf(out, "cold: %d\n", r.s.Cold())
	if r.s.Writes.Pending() {
		fmt.Fprintln(out, "wants a write")
	}
	if r.s.Pager.WantsRead() {
		fmt.Fprintln(out, "wants a read")
	}
}
