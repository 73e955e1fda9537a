//go:build unix

package compat

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// The program "worker" in testdata/halfdone has the same handler on each SDK. It saves values of many types and
// a checkpoint, catches the failure of a child, and waits for all and for one of its children. In the phase
// "begin" it then halts where its payload says. In the phase "finish" it goes on, and would sleep for decades
// if its sleep began again. It prints a line for each effect.
//
// Runs in fixtures depend on these programs. Keep the names and values that they save.

var fixtureSource = flag.String("fixture.source", "", "the source of the commit of -fixture.by, with its SDKs built")

// halts are the places at which a run is left: asleep, waiting for a manual task, waiting for several
// children, and with its worker killed.
var halts = []string{"sleep", "question", "children", "crash"}

// sdk is the SDK of one language, in the source of one version.
type sdk struct{ language, source string }

func sdksIn(source string) []sdk { return []sdk{{"go", source}, {"python", source}, {"node", source}} }

func todaysSource(t *testing.T) string { return must(filepath.Abs("../../.."))(t) }

// start starts a program of testdata/halfdone in a phase.
func (s sdk) start(t *testing.T, b *balancer, name, phase string) *testkit.Process {
	t.Helper()
	return s.startProgram(t, b, "halfdone/"+name, phase)
}

// startProgram starts the program at this path below testdata. It skips the test if this machine can't run it.
func (s sdk) startProgram(t *testing.T, b *balancer, path, phase string) *testkit.Process {
	t.Helper()
	program := must(filepath.Abs(testdata + path))(t)
	var c *exec.Cmd
	switch s.language {
	case "go":
		c = exec.CommandContext(t.Context(), "go", "run", program+".go", b.address, phase)
		c.Dir = s.source
	case "python":
		c = exec.CommandContext(t.Context(), python(t, filepath.Base(path)), "-B", program+".py", b.address, phase)
		c.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(s.source, "sdk/python"))
	case "node":
		c = exec.CommandContext(t.Context(), testkit.Program(t, "node"), program+".mjs", b.address, phase)
		c.Dir = filepath.Join(s.source, "sdk/typescript")
		if _, err := os.Stat(filepath.Join(c.Dir, "dist/node.js")); err != nil {
			testkit.Missing(t, "node", fmt.Errorf("run npm ci in sdk/typescript: %w", err))
		}
	}
	return testkit.Start(t, c)
}

// python returns an interpreter that has the libraries of a program.
func python(t *testing.T, program string) string {
	t.Helper()
	if program == "agent" {
		path := os.Getenv("REPARTO_TEST_AGENTS_PYTHON")
		if path == "" {
			testkit.Missing(t, "openai-agents", errors.New("REPARTO_TEST_AGENTS_PYTHON is not set: run .ci/compat"))
		}
		return path
	}
	var err error
	for _, name := range []string{"/usr/bin/python3", "python3"} {
		probe := exec.CommandContext(t.Context(), name, "-c", "import grpc, google.protobuf.internal.builder")
		if err = probe.Run(); err == nil {
			return name
		}
	}
	testkit.Missing(t, "grpcio", err)
	return ""
}

func (s sdk) runID(halt string) string { return s.language + "." + halt }

// begin leaves a run at each halt.
func (s sdk) begin(t *testing.T, b *balancer) {
	t.Helper()
	w := s.start(t, b, "worker", "begin")
	for _, halt := range halts {
		run := &pb.EnqueueTask{TaskId: s.runID(halt), Function: s.language + ".order", Payload: []byte(halt)}
		if refusal := b.enqueue(shop, run).GetError(); refusal != nil {
			t.Fatal(refusal)
		}
	}
	for _, halt := range halts {
		w.WaitLine("^halts " + s.runID(halt))
		if halt != "crash" {
			b.await(s.runID(halt), scheduled)
		}
	}
	w.Kill()
	b.await(s.runID("crash"), queued)
}

// finish answers the questions of the runs, and checks that these end without repeating an effect.
func (s sdk) finish(t *testing.T, shared *balancer) {
	t.Helper()
	b := &balancer{t: t, address: shared.address, conn: shared.conn}
	ending := halts
	if begun := b.get(s.runID("sleep")).GetEnqueueTime().AsTime(); time.Since(begun) < 2*time.Minute {
		t.Logf("the run that sleeps is left out: it began at %v, and is not due by this machine's clock", begun)
		ending = slices.DeleteFunc(slices.Clone(halts), func(halt string) bool { return halt == "sleep" })
	}
	want := []string{"effect " + s.runID("crash") + " interrupted"}
	for _, halt := range ending {
		want = append(want, "effect "+s.runID(halt)+" last")
		list := &pb.ListTasksRequest{Filter: &pb.TaskFilter{Manual: true, ParentId: s.runID(halt)}}
		questions := must(b.tasks().ListTasks(b.as(operator), list))(t).GetTasks()
		if len(questions) != 1 {
			t.Fatalf("%s has the manual tasks %v", s.runID(halt), questions)
		}
		b.answer(questions[0].GetTaskId(), "yes")
	}
	for range halts {
		want = append(want, "effect "+s.language+".late")
	}
	w := s.start(t, b, "worker", "finish")
	for _, halt := range ending {
		run := b.awaitEnd(s.runID(halt))
		if string(run.GetResult()) != "NO_STOCK part/0 [2 4 6 yes]" {
			t.Errorf("%s has the result %q and the failure %v", run.GetTaskId(), run.GetResult(), run.GetFailure())
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	w.WaitLines(len(want), "^effect ")
	w.WaitLines(len(ending), "^effect .* last$")
	got := slices.DeleteFunc(strings.Split(w.Stdout(), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "effect ")
	})
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the effects are %q, want %q", got, want)
	}
}

// finishAll finishes the runs that the programs of this language have begun at a commit.
func (s sdk) finishAll(t *testing.T, b *balancer, commit string) {
	t.Helper()
	t.Run("worker", func(t *testing.T) { s.finish(t, b) })
	for _, program := range s.storyPrograms(commit) {
		t.Run(program, func(t *testing.T) { s.finishStories(t, b, program) })
	}
}

// openForRuns starts a balancer that asks the programs for no token.
func (p programs) openForRuns(t *testing.T, location, dir string, flags ...string) *balancer {
	t.Helper()
	return p.open(t, location, dir, append(flags, "--auth", "")...)
}

// With -fixture.by, the test adds a fixture instead: a store of each kind, with the runs that the SDKs
// of that commit have begun.
func TestFixtures_EachReleaseWithSteps_HasRuns(t *testing.T) {
	t.Run("runs", func(t *testing.T) {
		if *fixtureBy != "" {
			writeRuns(t, programs(*fixtureBy), *fixtureSource)
			return
		}
		for _, commit := range releasesWithSteps(t) {
			if len(fixtures(t, "runs-*-"+commit)) == 0 {
				t.Errorf("a fixture is missing: run .ci/fixture %s runs", commit)
			}
		}
	})
}

// firstWithSteps is the release 0.4.0, whose runs have no journals, signals or clean-ups.
const firstWithSteps = "57b4b32f"

func releasesWithSteps(t *testing.T) []string {
	t.Helper()
	all := releases(t)
	return all[slices.Index(all, firstWithSteps):]
}

func writeRuns(t *testing.T, by programs, source string) {
	t.Helper()
	all, versions := t.TempDir(), map[string]int{}
	for name, k := range kinds {
		dir := filepath.Join(all, name)
		check(t, os.Mkdir(dir, 0o700))
		location := k.create(t, dir)
		b := by.openForRuns(t, location, dir, "--reconnect-window", "1ms", "--claim-window", "1ms") // for the killed workers
		for _, s := range sdksIn(source) {
			for _, program := range s.storyPrograms(filepath.Base(string(by))) {
				s.beginStories(t, b, program)
			}
		}
		for _, s := range sdksIn(source) {
			s.begin(t, b)
		}
		for _, s := range sdksIn(source) {
			if b.get(s.runID("sleep")).GetState() != scheduled {
				t.Fatalf("%s has already woken: try again on an idle machine", s.runID("sleep"))
			}
		}
		b.Kill()
		versions[name] = k.save(t, by, location, dir)
	}
	pack(t, "runs", versions["file"], by, all)
}

func TestRuns_BegunByTheSDKsOfARelease_FinishWithoutRepeats(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, path := range fixtures(t, "runs-*") {
		commit := strings.TrimSuffix(path[strings.LastIndex(path, "-")+1:], ".zip")
		stores := []string{"file", "postgres", "archive"}
		if commit != lastRelease(t) {
			stores = testkit.Scale(stores[:1], stores)
		}
		for _, name := range stores {
			t.Run(filepath.Base(path)+"/"+name, func(t *testing.T) {
				t.Parallel()
				dir := filepath.Join(unpack(t, path), name)
				b := today(t).openForRuns(t, kinds[name].restore(t, dir), dir)
				for _, s := range sdksIn(todaysSource(t)) {
					t.Run(s.language, func(t *testing.T) {
						t.Parallel()
						s.finishAll(t, b, commit)
					})
				}
			})
		}
	}
}

// Balancers are upgraded before workers, so the last release's workers continue runs on today's.
func TestRuns_SDKsOfTheLastReleaseWithTodaysBalancer_FinishWithoutRepeats(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	source, commit := releasedSource(t), lastRelease(t)
	dir := filepath.Join(unpack(t, fixtures(t, "runs-*-"+commit)[0]), "file")
	b := today(t).openForRuns(t, fileIn(t, dir), dir)
	for _, s := range sdksIn(source) {
		t.Run(s.language, func(t *testing.T) {
			t.Parallel()
			s.finishAll(t, b, commit)
		})
	}
}
