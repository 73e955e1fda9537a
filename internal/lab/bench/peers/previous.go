package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// release is the directory with the source of an earlier revision. It has a copy of this program that is built with
// its Go SDK. The copy runs there, and so finds the revision's other SDKs.
type release string

const (
	// balancerVariable gives that copy the path of the revision's balancer.
	balancerVariable = "REPARTO_PEERS_BALANCER"
	// previousPrefix begins the names of a release's rows.
	previousPrefix = "previous: "
	// testServers is the package that starts PostgreSQL. The copy needs today's version of it.
	testServers = "internal/test/testkit/servers"
	// lab is the module of this program.
	lab = "internal/lab"
)

func balancerProgram() string { return cmp.Or(os.Getenv(balancerVariable), cached("balancer")) }

func (r release) path(below string) string { return filepath.Join(string(r), below) }

func (r release) harness() string { return r.path(lab + "/bench/peers") }

// buildRelease builds the balancer and the SDKs of a revision once, and the copy of this program each time.
func buildRelease(ctx context.Context, revision string) (release, error) {
	commit := output("git", "rev-parse", "--verify", "--quiet", "--end-of-options", revision+"^{commit}")
	if commit == "" {
		return "", fmt.Errorf("invalid -previous %q: pass a tag or a commit of this repository", revision)
	}
	r := release(cached("releases", commit))
	var commands [][]string
	if !installed(r.path("balancer")) {
		commands = [][]string{
			{"mkdir", "-p", string(r)},
			{"git", "-C", top(), "archive", "-o", r.path("source.tar"), commit},
			{"tar", "-xf", r.path("source.tar"), "-C", string(r)},
			{"npm", "ci", "--prefix", r.path("sdk/typescript"), "--no-audit", "--no-fund"},
			{"go", "build", "-C", string(r), "-o", r.path("balancer"), "./cmd/balancer"},
		}
	}
	return r, runAll(ctx, append(commands,
		[]string{"rm", "-rf", r.path(lab), r.path(testServers)},
		[]string{"mkdir", "-p", filepath.Dir(r.harness())},
		[]string{"cp", filepath.Join(top(), lab, "go.mod"), filepath.Join(top(), lab, "go.sum"), r.path(lab)},
		[]string{"cp", "-R", filepath.Join(top(), testServers), r.path(testServers)},
		[]string{"cp", "-R", here(), r.harness()},
		[]string{"go", "build", "-C", r.harness(), "-mod=mod", "-o", r.path("peers")},
	))
}

// trialOrder names a trial for the copy of this program.
type trialOrder struct {
	Table, Row string
	Index      int
	Scale      scale
}

// trialReport is the result of a trialOrder.
type trialReport struct {
	Cells   cells
	Failure string
}

// rows returns the release's counterparts of the rows that are compared.
func (r release) rows(t table, z scale) (rows []row) {
	for _, ours := range t.rows {
		if !ours.compared && ours.startRelease == nil {
			continue
		}
		theirs := row{name: previousPrefix + ours.name, unlisted: true}
		if ours.startRelease != nil {
			theirs.start = ours.startRelease(r)
		}
		for i := range ours.trials {
			theirs.trials = append(theirs.trials, r.trial(trialOrder{t.name, ours.name, i, z}))
		}
		rows = append(rows, theirs)
	}
	return rows
}

func (r release) trial(o trialOrder) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		role, err := json.Marshal(config{Role: "trial", Trial: o})
		if err != nil {
			return nil, err
		}
		env := []string{roleVariable + "=" + string(role), balancerVariable + "=" + r.path("balancer")}
		p, err := speaking(r.harness(), env, r.path("peers"))
		if err != nil {
			return nil, err
		}
		s.onEnd(p.end)
		// The copy has its own time limits. It is not killed before its report, since it must end its servers.
		stop := context.AfterFunc(ctx, func() { _ = p.in.Close() })
		defer stop()
		var said struct{ Value trialReport }
		if err := p.lines.Decode(&said); err != nil {
			return nil, fmt.Errorf("read the report of the previous release: %w", err)
		}
		if said.Value.Failure != "" {
			err = errors.New(said.Value.Failure)
		}
		return said.Value.Cells, err
	}
}

// runTrial is the role of the copy. It has the same tables as its parent.
func runTrial(ctx context.Context, c config, reply say) error {
	tables := allTables(c.Trial.Scale)
	rows := tables[slices.IndexFunc(tables, func(t table) bool { return t.name == c.Trial.Table })].rows
	trials := rows[slices.IndexFunc(rows, func(r row) bool { return r.name == c.Trial.Row })].trials
	measured, err := onStage(ctx, trials[c.Trial.Index], 0)
	result := trialReport{Cells: measured}
	if err != nil {
		result.Failure = err.Error()
	}
	reply("report", result)
	return nil
}

// ratios returns a table that divides each figure by that of the previous release, or "" if that has no rows. A ratio
// is the median over the pairs, which are neighbouring trials or slices.
func (t table) ratios(r results) string {
	var lines strings.Builder
	for _, theirs := range t.rows {
		ours, ok := strings.CutPrefix(theirs.name, previousPrefix)
		if !ok {
			continue
		}
		for _, c := range t.columns {
			now, before := r.values[[2]string{ours, c.title}], r.values[[2]string{theirs.name, c.title}]
			if len(now)+len(before) == 0 {
				continue
			}
			ratio := "–"
			switch {
			case len(now) == len(before):
				ratio = fmt.Sprintf("%.2f", median(quotients(now, before)))
			case len(now) > 0 && len(before) > 0: // a trial has failed, so the pairs are unknown
				ratio = fmt.Sprintf("%.2f", median(now)/median(before))
			}
			fmt.Fprintf(&lines, "| %s | %s | %s | %s | %s |\n", ours, c.title, r.cell(ours, c), r.cell(theirs.name, c), ratio)
		}
	}
	if lines.Len() == 0 {
		return ""
	}
	head := t.head + " | figure | now | previous | now ÷ previous"
	return fmt.Sprintf("\n| %s |\n%s|\n%s", head, strings.Repeat("|---", strings.Count(head, "|")+1), &lines)
}
