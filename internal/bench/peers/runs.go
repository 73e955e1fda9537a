package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// runLoad is one column of the part "runs".
type runLoad struct {
	name     string
	Callers  int
	Children int // of each run; 0: it has steps instead
}

var runLoads = []runLoad{
	{"runs, 1 at a time", 1, 0},
	{"runs, 1,000 at a time", 1000, 0},
	{"children, 1,000 of one parent", 1, 1000},
}

// runOrder is the argument of drivers/runs/main.mjs.
type runOrder struct {
	runLoad
	Driver    string
	Addresses []string
	SDK       string
	WindowMs  int64 // how long new runs begin
	LimitMs   int64 // after this time, unfinished runs count by the share that they have done
}

// runs runs the part that compares steps and children with engines for durable execution.
func (o options) runs(ctx context.Context) (d document, results []result, failures int) {
	chosen := slices.DeleteFunc(slices.Clone(engines), func(e engine) bool { return !o.rows.MatchString(e.name) })
	if err := prepareEngines(ctx); err != nil {
		complain("FAILED: %v", err)
		return d, nil, 1
	}
	for round := range o.rounds {
		for _, l := range runLoads {
			if !o.points.MatchString(l.name) {
				continue
			}
			for _, k := range rand.Perm(len(chosen)) {
				e := chosen[k]
				rate, err := o.measureRuns(ctx, e, l)
				if ctx.Err() != nil {
					return d, results, failures + 1
				}
				if err != nil {
					failures++
					complain("FAILED: %s: %s: %v", e.name, l.name, err)
					continue
				}
				results = append(results, result{"runs", e.name, l.name, round, sample{report: report{Rate: rate}}})
				complain("runs, round %d: %s: %s: %.1f/s", round+1, e.name, l.name, rate)
			}
		}
	}
	return runsDocument(chosen, results), results, failures
}

// measureRuns runs one load on one engine, which it starts without data.
func (o options) measureRuns(ctx context.Context, e engine, l runLoad) (rate float64, err error) {
	dir, err := os.MkdirTemp("", "reparto-peers-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	syscall.Sync()
	var s engineServers
	defer s.stop()
	if err := e.start(&s, ctx, dir); err != nil {
		return 0, fmt.Errorf("start: %w", err)
	}
	window := o.window.Milliseconds()
	order, err := json.Marshal(runOrder{l, e.driver, s.addresses, filepath.Join(typeScriptSDK(), "dist", "node.js"), window, 10 * window})
	if err != nil {
		return 0, err
	}
	driver, err := speaking(dir, []string{"RESTATE_LOGGING=ERROR"}, condaProgram("node"), "--no-deprecation", cached("runs", "main.mjs"), string(order))
	if err != nil {
		return 0, err
	}
	defer driver.end()
	err = driver.expect("rate", &rate)
	return rate, err
}

func runsDocument(chosen []engine, results []result) document {
	g := grid{head: []string{"system", "syncs"}}
	for _, l := range runLoads {
		g.head = append(g.head, l.name)
	}
	for _, e := range chosen {
		line := []string{e.name, e.syncing}
		for _, l := range runLoads {
			line = append(line, rateWithRatio(results, e.name, engines[0].name, l.name))
		}
		g.body = append(g.body, line)
	}
	return document{title: "runs of 10 steps a second, and children a second", details: g, summary: g, versions: engineVersions()}
}
