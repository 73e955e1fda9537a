//go:build unix

package embedded_test

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// watched is an embedded balancer under test, with what is needed to check the problems that it reports in the web
// console, in the output of "reparto doctor", and in its log.
type watched struct {
	*reparto.Balancer
	database
	options reparto.Options
	log     *testkit.Output
}

func watch(t *testing.T, url string) watched {
	w := watched{database: connect(t, url), options: reparto.Options{Store: url, Listen: testkit.FreePort(t)}}
	w.Balancer, w.log = startWithLog(t, w.options)
	return w
}

// awaitProblem waits until the console's front page shows text exactly the given number of times.
func (w watched) awaitProblem(text string, times int) {
	w.t.Helper()
	testkit.Eventually(w.t, fmt.Sprintf("the console has %q %d times", text, times), func() bool {
		page := httptest.NewRecorder()
		w.Console("/").ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
		return strings.Count(html.UnescapeString(page.Body.String()), text) == times
	})
}

// wantProblems checks that each text appears once in the console, in "doctor --balancer" and in "doctor --database".
func (w watched) wantProblems(texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		w.awaitProblem(text, 1)
	}
	for _, flag := range []string{"--balancer=" + w.options.Listen, "--database=" + w.options.Store} {
		doctor := exec.CommandContext(w.t.Context(), binaries.Path(w.t, "client"), "doctor", "--json", flag)
		out, _ := doctor.CombinedOutput() // ignore the exit code, which unrelated findings may set
		for _, text := range texts {
			if strings.Count(string(out), text) != 1 {
				w.t.Errorf("doctor %s: want %q once in:\n%s", flag, text, out)
			}
		}
	}
}

func (w watched) outbox(args ...string) {
	w.t.Helper()
	args = append(args, "--from", w.options.Store)
	check(w.t, exec.CommandContext(w.t.Context(), binaries.Path(w.t, "outbox"), args...).Run())
}

func TestOutbox_RefusedAndDistantRows_AreProblemsUntilTheirRemedies(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	w := watch(t, servers.SharedPostgres(t).Database(t))
	w.execute(`SELECT reparto_outbox.enqueue('f', '', '{"id":"orphan","after":"missing"}'),
		reparto_outbox.send('nobody', 'paid'), reparto_outbox.enqueue('f', '', '{"id":"far","delay":"50y"}')`)
	w.log.WaitFor(t, "refused for good.*orphan.*DEPENDENCY_NOT_FOUND")
	start(t, reparto.Options{Store: w.options.Store}) // a second replica must not make the problems appear twice
	w.wantProblems("orphan of f was refused, and stays in the outbox: DEPENDENCY_NOT_FOUND",
		"for nobody was refused, and stays in the outbox: TASK_NOT_FOUND", "too far ahead: 1")
	check(t, w.Ready())

	w.execute(`SELECT reparto_outbox.enqueue('f', '', '{"id":"missing"}')`)
	_, err := w.Client().WaitForArrival(t.Context(), "missing", testkit.Patience)
	check(t, err)
	w.outbox("retry", "orphan")
	w.outbox("discard", "nobody", "far")
	w.awaitProblem("in the outbox", 0)
	_, err = w.Client().WaitForArrival(t.Context(), "orphan", testkit.Patience)
	check(t, err)
}

func TestOutbox_RowsWaitOrTheRelayFails_ProblemHasTheReason(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	w := watch(t, servers.SharedPostgres(t).Database(t))
	oneAtATime := admin.FunctionLimits{MaxRunning: 1, OnLimit: admin.Refuse}
	check(t, admin.New(w.Client()).SetFunctionLimits(t.Context(), double.Name(), oneAtATime))
	w.execute(`SELECT reparto_outbox.enqueue('double', '1') FROM generate_series(1, 3);
		UPDATE reparto_outbox.task SET created_at = '2020-01-01Z'`)
	const late = "that wait in the outbox: 2, the oldest since 2020-01-01T00:00:00Z"
	w.wantProblems(late)
	w.awaitProblem(late+"; double: ", 1)
	work(t, w.Balancer, doubling)
	w.awaitProblem("in the outbox", 0)

	w.execute("DROP SCHEMA reparto_outbox CASCADE")
	w.awaitProblem("reparto-outbox install", 1)
	if w.Ready() == nil {
		t.Error("it is ready without its outbox")
	}
	w.outbox("install")
	wantRelayed(t, w.database, w.Balancer)
	w.awaitProblem("relay of the outbox fails", 0)
}

func TestNotifications_ListenerIsStuck_IsAProblemUntilItsSessionEnds(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := servers.NewPostgres(t)
	w := watch(t, p.Database(t))
	listener, err := pgx.Connect(t.Context(), p.URL("postgres"))
	check(t, err)
	defer listener.Close(t.Context())
	_, err = listener.Exec(t.Context(), "BEGIN; LISTEN orders; COMMIT; BEGIN")
	check(t, err)
	// Each of these notifications fills one page of PostgreSQL's NOTIFY queue.
	w.execute("SELECT count(pg_notify('orders', n || repeat('x', 5000))) FROM generate_series(1, 11000) n")
	pid := listener.PgConn().PID()
	w.wantProblems("queue of notifications is 1% full", fmt.Sprint("may be session ", pid))
	w.log.WaitFor(t, "queue of notifications.*pg_terminate_backend")
	w.execute(fmt.Sprintf("SELECT pg_terminate_backend(%d)", pid))
	w.awaitProblem("queue of notifications", 0)
}

func TestOutbox_TransactionLocksIt_ProblemNamesTheSession(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	w := watch(t, servers.SharedPostgres(t).Database(t))
	work(t, w.Balancer, doubling)
	w.log.WaitFor(t, "relaying")
	locker, err := pgx.Connect(t.Context(), w.options.Store)
	check(t, err)
	defer locker.Close(t.Context())
	_, err = locker.Exec(t.Context(), "BEGIN; LOCK reparto_outbox.task")
	check(t, err)
	remedy := fmt.Sprintf("SELECT pg_terminate_backend(%d)", locker.PgConn().PID())
	w.wantProblems(remedy)
	wantDoubled(t, w.Client())
	w.execute(remedy)
	wantRelayed(t, w.database, w.Balancer)
}
