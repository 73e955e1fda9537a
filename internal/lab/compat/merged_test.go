//go:build unix

package compat

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit"
)

// firstThatMerges is the commit of 0.10.0, the first release that merges node journals.
const firstThatMerges = "1a9d0422"

// fewWarmTasks leaves most of a backlog cold.
var fewWarmTasks = []string{"--max-warm-tasks", "100"}

// TestFixtures_EachReleaseThatMerges_HasAMergedJournal checks that no fixture is missing. With -fixture.by, the test
// adds a fixture instead.
func TestFixtures_EachReleaseThatMerges_HasAMergedJournal(t *testing.T) {
	t.Run("merged", func(t *testing.T) {
		if *fixtureBy != "" {
			writeMerged(t, programs(*fixtureBy))
			return
		}
		all := releases(t)
		for _, commit := range all[slices.Index(all, firstThatMerges):] {
			if len(fixtures(t, "merged-*-"+commit)) == 0 {
				t.Errorf("a fixture is missing: run .ci/fixture %s merged", commit)
			}
		}
	})
}

// writeMerged makes two overlapping deploys on PostgreSQL. The first two balancers each fill a node journal. The third
// adopts both, and merges them when it stops.
func writeMerged(t *testing.T, by programs) {
	t.Helper()
	k, dir := kinds["postgres"], t.TempDir()
	url := k.create(t, dir)
	f := &filler{report: newReport()}
	for n, name := range []string{"early", "late", "merger"} {
		previous := f.balancer
		f.balancer, f.round = by.open(t, url, dir, append([]string{"--node", name, "--one-address"}, fewWarmTasks...)...), name
		if previous != nil {
			stop(t, previous.Process)
		}
		testkit.Eventually(t, name+" holds all journals", func() bool {
			return countRows(t, url, "reparto.journal WHERE holder_name = $1", name) == n+1
		})
		if name != "merger" {
			f.addMovableTasks()
		}
	}
	f.report.contents = f.contents()
	stop(t, f.Process)
	wantMergedJournal(t, url)
	f.report.save(t, dir)
	if version := k.save(t, by, url, dir); !t.Failed() {
		pack(t, "merged", version, by, dir)
	}
}

// addMovableTasks adds the kinds of tasks that don't keep their journal from being merged.
func (f *filler) addMovableTasks() {
	f.add(shop, f.detailed("queued"))
	f.add(shop, f.delayed())
	f.addAttemptedTasks()
	f.addGraphs()
	f.addOutput()
	f.addRuns()
	f.addSignals()
	f.addLaterLife()
	f.addBacklog()
}

// wantMergedJournal checks that one merged journal has all unfinished tasks, with warm and cold ones of both rounds.
func wantMergedJournal(t *testing.T, url string) {
	t.Helper()
	const isInMerged = "journal = (SELECT id FROM reparto.journal WHERE name = '(merged)')"
	if n := countRows(t, url, "reparto.task WHERE ("+isInMerged+") IS NOT TRUE"); n > 0 {
		t.Errorf("%d tasks are not in the merged journal", n)
	}
	for _, round := range []string{"early", "late"} {
		const ofRound = "reparto.task WHERE starts_with(id, $1) AND " + isInMerged
		all, cold := countRows(t, url, ofRound, round), countRows(t, url, ofRound+" AND shelf IS NOT NULL", round)
		if cold == 0 || cold == all {
			t.Errorf("the merged journal has %d %s tasks, of which %d are cold: want warm and cold ones", all, round, cold)
		}
	}
}

func countRows(t *testing.T, url, from string, args ...any) (n int) {
	t.Helper()
	conn := must(pgx.Connect(t.Context(), url))(t)
	defer conn.Close(t.Context())
	check(t, conn.QueryRow(t.Context(), "SELECT count(*) FROM "+from, args...).Scan(&n))
	return n
}

func TestFixture_WithAMergedJournal_OpensWhole(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, path := range fixtures(t, "merged-*") {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".zip"), func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, path)
			r, url := loadReport(t, dir), restoreDatabase(t, dir)
			wantMergedJournal(t, url)

			b := today(t).open(t, url, dir, fewWarmTasks...)
			b.wantContents(r.contents)
			b.wantRepeatsToJoin(r)
			b.wantDependents(r.requests[shop].GetTasks())
			b.wantOutput(r.tasks.GetTasks())
			b.wantQueuedTaskToRun(r.request("early.queued"))
			b.wantQueuedTaskToRun(r.request("late.queued"))
			b.wantBacklogToRunInOrder(r)
			b.wantRunsToContinue(r.tasks.GetTasks())
			b.wantLaterLives(r.tasks.GetTasks())
			b.wantSignalsToWake(r.tasks.GetTasks())
			b.wantManualTasksToTakeAnswers(r.requests[shop].GetTasks())
		})
	}
}
