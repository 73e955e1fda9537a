package balancer

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/cli/commands"
	"reparto/internal/core/task"
	"reparto/internal/store/file"
	"reparto/internal/store/storetest"
)

const unusedStoreWarning = "the configured store is not used"

// startAndStop runs a balancer with the default store file:shipped until it has started. It returns the store that
// the balancer has opened, or "" if it did not start, and its log.
func startAndStop(t *testing.T, args ...string) (store, log string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out := &stopAfter{line: "balancer started", stop: stop}
	ports := []string{"--grpc=127.0.0.1:0", "--http=", "--legacy-clients=", "--legacy-workers="}
	run(ctx, slices.Concat(ports, []string{"--default-store=file:shipped"}, args), nil, out, out)
	if m := regexp.MustCompile(`"balancer started" .* store=(\S+)`).FindStringSubmatch(out.String()); m != nil {
		store = m[1]
	}
	return store, out.String()
}

func writeShipped(t *testing.T, changes ...task.Change) {
	t.Helper()
	s, err := file.Open(t.Context(), "shipped", file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Write(t, s, changes...)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func newJob(id string) task.Change { return storetest.New(storetest.Full(id, task.Queued)) }

func TestDefaultStore_EachSourceAndContents_ChoosesTheStore(t *testing.T) {
	withJob := func(t *testing.T) { writeShipped(t, newJob("a")) }
	withPause := func(t *testing.T) { writeShipped(t, storetest.Pause("f")) }
	usedOnce := func(t *testing.T) { startAndStop(t) }
	for _, c := range []struct {
		name          string
		before        func(*testing.T)
		variable, arg string
		want          string
		warns         bool
	}{
		{name: "nothing set", want: "file:shipped"},
		{name: "file without a store", arg: "--config=other.yaml", want: "file:shipped"},
		{name: "empty variable", variable: "REPARTO_STORE=", want: "file:shipped"},
		{name: "variable", variable: "REPARTO_STORE=file:mine", want: "file:mine"},
		{name: "file", arg: "--config=store.yaml", want: "file:mine"},
		{name: "file by variable", variable: "REPARTO_CONFIG=store.yaml", want: "file:mine"},
		{name: "empty store", before: usedOnce, variable: "REPARTO_STORE=file:mine", want: "file:mine"},
		{name: "job, variable", before: withJob, variable: "REPARTO_STORE=file:mine", want: "file:shipped", warns: true},
		{name: "job, file", before: withJob, arg: "--config=store.yaml", want: "file:shipped", warns: true},
		{name: "job, memory", before: withJob, variable: "REPARTO_STORE=memory:", want: "file:shipped", warns: true},
		{name: "paused function", before: withPause, arg: "--config=store.yaml", want: "file:shipped", warns: true},
		{name: "job, flag", before: withJob, arg: "--store=file:mine", want: "file:mine"},
		{name: "job, same directory", before: withJob, variable: "REPARTO_STORE=file:./shipped/", want: "file:./shipped/"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			writeFile(t, "store.yaml", "store: file:mine")
			writeFile(t, "other.yaml", "max-attempts: 3")
			if c.before != nil {
				c.before(t)
			}
			if name, value, isSet := strings.Cut(c.variable, "="); isSet {
				t.Setenv(name, value)
			}
			args := strings.Fields(c.arg)
			_, printed := startAndStop(t, append(args, "--print-config")...)
			if !regexp.MustCompile(`(?m)^store: ` + c.want + ` #`).MatchString(printed) {
				t.Errorf("--print-config lacks the store %s:\n%s", c.want, printed)
			}
			store, log := startAndStop(t, args...)
			if store != c.want || strings.Contains(log, unusedStoreWarning) != c.warns {
				t.Errorf("want the store %s, with a warning: %v\n%s", c.want, c.warns, log)
			}
		})
	}
}

func TestDefaultStore_StepsOfTheWarning_MoveTheJobs(t *testing.T) {
	t.Chdir(t.TempDir())
	writeShipped(t, newJob("a"))
	writeFile(t, "store.yaml", "store: file:mine")
	_, log := startAndStop(t, "--config=store.yaml")
	advice := regexp.MustCompile(`command="reparto (.*?)"`).FindStringSubmatch(log)
	if advice == nil {
		t.Fatalf("no command in\n%s", log)
	}
	var out bytes.Buffer
	if code := commands.Run(t.Context(), strings.Fields(advice[1]), nil, &out, &out); code != cli.OK {
		t.Fatalf("%s: exit code %d, %s", advice[1], code, &out)
	}
	writeFile(t, "shipped/notes.txt", "other files do not end the mark")

	store, log := startAndStop(t, "--config=store.yaml")
	if store != "file:mine" || strings.Contains(log, unusedStoreWarning) || !strings.Contains(log, "tasks=1") {
		t.Errorf("after the move, want the job in file:mine:\n%s", log)
	}
	if store, log := startAndStop(t); store != "" || !strings.Contains(log, "have been moved") {
		t.Errorf("without the setting, the balancer must not run the old copies:\n%s", log)
	}

	if _, log := startAndStop(t, "--store=file:shipped"); !strings.Contains(log, "old copies here run again") {
		t.Errorf("the balancer has opened the moved directory without a warning:\n%s", log)
	}

	writeShipped(t, newJob("b")) // as an older release does after a rollback
	if store, log := startAndStop(t, "--config=store.yaml"); store != "file:shipped" {
		t.Errorf("a job that came after the move is left behind:\n%s", log)
	}
}

func TestDefaultStore_InUse_DoesNotYield(t *testing.T) {
	t.Chdir(t.TempDir())
	s, err := file.Open(t.Context(), "shipped", file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	t.Setenv("REPARTO_STORE", "file:mine")
	if store, log := startAndStop(t); store != "" || !strings.Contains(log, file.ErrInUse.Error()) {
		t.Errorf("the balancer started beside one that may still accept jobs:\n%s", log)
	}
}

func TestDefaultStore_DatabaseIsConfigured_CommandIsQuotedAndHasNoPassword(t *testing.T) {
	t.Chdir(t.TempDir())
	writeShipped(t, newJob("a"))
	t.Setenv("REPARTO_STORE", "postgres://me:hunter2@127.0.0.1:1/db?sslmode=disable")
	_, log := startAndStop(t, "--cluster=shop")
	const want = `--move file:shipped 'postgres://me:xxxxx@127.0.0.1:1/db?sslmode=disable' --cluster shop"`
	if !strings.Contains(log, want) || strings.Contains(log, "hunter2") {
		t.Errorf("want %s in\n%s", want, log)
	}
}
