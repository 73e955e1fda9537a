//go:build unix

package embedded_test

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func startApplication(t *testing.T, role, store string) *testkit.Process {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVariable+"="+role, storeVariable+"="+store)
	return testkit.Start(t, cmd)
}

// fleet is a web replica and two with workers.
type fleet struct {
	database
	url      string
	replicas map[string]*testkit.Process
}

var roles = map[string]string{"web": "web", "a": "worker", "b": "worker"}

// launch starts a replica, and returns the one whose place it takes.
func (f *fleet) launch(name string) (previous *testkit.Process) {
	previous, f.replicas[name] = f.replicas[name], startApplication(f.t, roles[name], f.url)
	f.replicas[name].WaitLine("is ready")
	return previous
}

func (f *fleet) stop(p *testkit.Process) {
	p.Signal(syscall.SIGTERM)
	if code := p.Exit(); code != 0 {
		f.t.Fatalf("a replica has ended with %d", code)
	}
}

// awaitWork waits until the replica has run a further job.
func (f *fleet) awaitWork(name string) {
	pid, err := strconv.Atoi(f.replicas[name].WaitLine(`process (\d+) is ready`)[1])
	check(f.t, err)
	f.awaitMore(name+" runs jobs", "effect WHERE process = $1", pid)
}

func (f *fleet) awaitMore(what, rows string, args ...any) {
	f.t.Helper()
	before := f.count(rows, args...)
	testkit.Eventually(f.t, what, func() bool { return f.count(rows, args...) > before })
}

// catchUp waits until new jobs are accepted, and all up to then have run.
func (f *fleet) catchUp(after string) {
	f.t.Helper()
	f.awaitMore("jobs are accepted after "+after, "promised WHERE kind = 'transactional'")
	var last int
	check(f.t, f.QueryRow(f.t.Context(), "SELECT max(number) FROM promised").Scan(&last))
	const missing = "(SELECT * FROM promised WHERE number <= $1 EXCEPT SELECT kind, number FROM effect) m"
	for left := f.count(missing, last); left > 0; left = f.count(missing, last) {
		testkit.Eventually(f.t, "further jobs run after "+after, func() bool { return f.count(missing, last) < left })
	}
	f.awaitMore("the schedule ticks after "+after, "effect WHERE kind = 'periodic'")
	f.t.Logf("after %s: %d jobs, %d repeated", after, f.count("promised"), f.count(repeated))
}

const repeated = "(SELECT FROM effect GROUP BY kind, number HAVING count(*) > 1) r"

func TestReplicas_DeployKillFreezeAndOutage_LoseAndStrandNoJob(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := servers.NewPostgres(t)
	url := server.Database(t)
	f := &fleet{connect(t, url), url, map[string]*testkit.Process{}}
	f.execute(applicationTables)
	for name := range roles { // at once, on an empty database
		f.replicas[name] = startApplication(t, roles[name], url)
	}
	f.awaitWork("a")
	f.awaitWork("b")

	f.stop(f.launch("a"))
	f.stop(f.replicas["web"]) // two would enqueue the ordered jobs in no order
	f.launch("web")
	f.stop(f.launch("b"))
	f.catchUp("a deploy")
	if n := f.count(repeated); n > 0 {
		t.Fatalf("the deploy has repeated %d jobs", n)
	}

	for _, name := range []string{"a", "web"} {
		f.replicas[name].Kill()
		f.launch(name)
	}
	f.catchUp("kill -9")

	f.replicas["b"].Signal(syscall.SIGSTOP)
	testkit.Eventually(t, "the frozen replica has lost its tasks", func() bool {
		return f.count("(SELECT DISTINCT holder FROM reparto.journal) h") == 2
	})
	f.catchUp("a freeze")
	f.replicas["b"].Signal(syscall.SIGCONT)
	f.replicas["b"].WaitLine("it rejoins by itself")
	f.replicas["b"].WaitLine("has read its tasks from the store again")
	f.awaitWork("b")

	server.Stop(t)
	f.replicas["web"].WaitLine("the link can't use PostgreSQL")
	server.Start(t)
	f.Reset()
	f.catchUp("a restart of the database")

	const overtaken = `(SELECT number < lag(number) OVER (ORDER BY min(position)) AS late
FROM effect JOIN promised USING (kind, number) WHERE kind = 'ordered' GROUP BY number) o WHERE late`
	if n := f.count(overtaken); n > 0 {
		t.Errorf("%d ordered jobs were overtaken", n)
	}
	f.stop(f.replicas["web"])
	testkit.Eventually(t, "only one unique job is left, which waits for its hour", func() bool {
		return f.count("reparto.task WHERE function <> 'periodic'") == 1
	})
	f.stop(f.replicas["a"])
	f.stop(f.replicas["b"])
}

func TestApplication_JobKillsIt_FailsAtItsLimitAndAlone(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	store := "file:" + t.TempDir()
	for crash := range 10 {
		if code := startApplication(t, "crashing", store).Exit(); code != 3 {
			t.Fatalf("after %d crashes, the application has ended with %d", crash, code)
		}
	}
	p := startApplication(t, "crashing", store)
	p.WaitLine("poison has ended: .*10 processes were lost")
	p.WaitLine("bystander has ended: <nil>")
}
