//go:build unix

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// firstEmbedded is the commit of 0.7.0, the first release whose balancer an application can embed.
const firstEmbedded = "9c8046e6"

var embeddedStores = []string{"file", "postgres"}

// application is the path of the program "application" in testdata/halfdone, which embeds a balancer.
type application string

// buildApplication builds the test application against the version of Reparto in the directory `source`.
func buildApplication(t *testing.T, source string) application {
	t.Helper()
	return application(buildProgram(t, source, "halfdone/application.go"))
}

// buildProgram builds a Go file below testdata against the version of Reparto in `source`, and returns its path.
func buildProgram(t *testing.T, source, file string) string {
	t.Helper()
	path, program := filepath.Join(t.TempDir(), "program"), must(filepath.Abs(testdata+file))(t)
	build := exec.CommandContext(t.Context(), "go", "build", "-C", source, "-ldflags=-s -w", "-o", path, program)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, out)
	}
	return path
}

// run runs the test application, and waits for it to exit. `phase` is the application's subcommand.
func (a application) run(t *testing.T, phase, location, address string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), string(a), phase, location, address).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", phase, err, out)
	}
}

// start starts the test application, and connects to its embedded balancer. `phase` is the application's subcommand.
func (a application) start(t *testing.T, phase, location string) *balancer {
	t.Helper()
	b := &balancer{t: t, address: testkit.FreePort(t)}
	b.Process = testkit.Start(t, exec.CommandContext(t.Context(), string(a), phase, location, b.address))
	b.WaitLine("^works")
	b.conn = must(grpc.NewClient(b.address, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	t.Cleanup(func() { b.conn.Close() })
	return b
}

// The test checks that each release with an embeddable balancer has a fixture: the saved stores of an application that
// was killed while it ran jobs. With the flag -fixture.by, the test writes such a fixture instead.
func TestFixtures_EachReleaseThatEmbeds_HasReplicas(t *testing.T) {
	t.Run("embedded", func(t *testing.T) {
		if *fixtureBy != "" {
			writeEmbedded(t, programs(*fixtureBy), buildApplication(t, *fixtureSource))
			return
		}
		all := releases(t)
		for _, commit := range all[slices.Index(all, firstEmbedded):] {
			if len(fixtures(t, "embedded-*-"+commit)) == 0 {
				t.Errorf("a fixture is missing: run .ci/fixture %s embedded", commit)
			}
		}
	})
}

func writeEmbedded(t *testing.T, by programs, app application) {
	t.Helper()
	all, versions := t.TempDir(), map[string]int{}
	for _, name := range embeddedStores {
		dir := filepath.Join(all, name)
		check(t, os.Mkdir(dir, 0o700))
		location := kinds[name].create(t, dir)

		// Enqueue through a standalone balancer. The jobs in a fixture must not expire, and an embedded balancer allows
		// a time to live of at most a year.
		b := by.openForRuns(t, location, t.TempDir())
		app.run(t, "enqueue", location, b.address)
		stop(t, b.Process)

		b = app.start(t, "begin", location)
		b.await("done", succeeded)
		for _, halt := range []string{"signal", "crash"} {
			b.awaitHalt(b.Process, halt, halt)
			if end := b.get(halt).GetExpireTime().AsTime(); time.Until(end) < lifetime/2 {
				t.Fatalf("%s would expire at %v", halt, end)
			}
		}
		b.Kill()
		if name == "postgres" {
			app.run(t, "commit", location, "")
		}
		versions[name] = kinds[name].save(t, by, location, dir)
	}
	pack(t, "embedded", versions["file"], by, all)
}

func TestRuns_LeftByAnEmbeddedReplica_FinishWithoutRepeats(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	app := buildApplication(t, todaysSource(t))
	for _, path := range fixtures(t, "embedded-*") {
		for _, name := range embeddedStores {
			t.Run(filepath.Base(path)+"/"+name, func(t *testing.T) {
				t.Parallel()
				b := app.start(t, "finish", kinds[name].restore(t, filepath.Join(unpack(t, path), name)))
				effects := map[string]string{"signal": "ship", "crash": "ship", "hashed": "books", "valued": "films"}
				if name == "postgres" {
					effects["committed"] = "games"
				}
				b.finishApplication(effects)
			})
		}
	}
}

// finishApplication lets the test application's jobs finish, and checks which steps they run. Each step prints a line
// "effect JOB STEP". `effects` maps a job's ID to the step that the job must run exactly once. All other jobs must run
// no step.
func (b *balancer) finishApplication(effects map[string]string) {
	b.t.Helper()
	b.endHalt("signal", "signal")
	for id, effect := range effects {
		b.WaitLine("^effect " + id + " " + effect)
		b.await(id, succeeded)
	}
	b.await("done", succeeded)
	if task := b.schedule("report").GetTask(); string(task.GetPayload()) != `"sales"` {
		b.t.Errorf("the schedule has the task %v", task)
	}
	b.Kill()
	if strings.Count(b.Stdout(), "effect ") != len(effects) {
		b.t.Errorf("want only the effects %v:\n%s", effects, b.Stdout())
	}
}

func TestReplica_BesideOneOfTheLastRelease_SharesJobsMailAndOutbox(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	earlier, present := buildApplication(t, releasedSource(t)), buildApplication(t, todaysSource(t))
	for first, second := range map[string]string{"web": "begin", "begin": "web"} {
		// The last release starts first, since it can't join a store that only today's balancers use.
		url, replicas := servers.SharedPostgres(t).Database(t), map[string]*balancer{}
		replicas[first] = earlier.start(t, first, url)
		replicas[second] = present.start(t, second, url)
		web, working := replicas["web"], replicas["begin"]
		db := installOutbox(t, today(t), url)
		must(db.Exec(t.Context(), `SELECT reparto_outbox.enqueue('order', '"done"', '{"task_id":"committed"}')`))(t)
		working.WaitLine("^effect committed ship")

		web.enqueue(operator, &pb.EnqueueTask{TaskId: "handed", Function: "order", Payload: []byte(`"signal"`)})
		working.WaitLine("^halts handed")
		// Check that a signal passes between balancers of different versions. The balancer `web` owns the task, and the
		// test sends the signal to the other balancer, `working`.
		working.endHalt("handed", "signal")
		working.await("handed", succeeded)
		web.Kill()
		working.Kill()
		wantEffects(t, working.Process, "committed", "charge ship")
		wantEffects(t, working.Process, "handed", "charge ship")
	}
}
