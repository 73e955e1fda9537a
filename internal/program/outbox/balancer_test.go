//go:build unix

package outbox

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// These tests cover the outbox relay when it runs inside reparto-balancer (--outbox), and not as a separate program.

func TestBalancer_WrongUseOfOutbox_NamesTheRemedy(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := emptyShop(t)
	s.startBalancer("--store", s.url, "--node", "without", "--outbox=false")
	command(t, cli.Failed, "has no outbox", "status", s.url)
	for want, flags := range map[string][]string{
		"give --store postgres://": {"--store", "memory:", "--outbox"},
		"give --outbox=NAME":       {"--store", s.url, "--outbox", "--auth", authFile(t)},
		"write --outbox=NAME":      {"--store", s.url, "--outbox", "shop"},
		"no such principal":        {"--store", s.url, "--outbox=nobody", "--auth", authFile(t)},
		"run reparto-outbox":       {"--store", s.url, "--outbox=" + s.url},
		"reparto-outbox install":   {"--store", s.url, "--outbox", "--migrate", "never"},
	} {
		flags = append(flags, "--grpc=127.0.0.1:0", "--http=", "--legacy-clients=", "--legacy-workers=")
		p := testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "balancer"), flags...))
		if p.Exit() == 0 || !strings.Contains(p.Output(), want) {
			t.Errorf("%v: want %q in:\n%s", flags, want, p.Output())
		}
	}
	command(t, cli.OK, "installed", "install", s.url)
	p, _ := testkit.StartBalancer(t, binaries.Path(t, "balancer"),
		"--store", s.url, "--outbox", "--migrate", "never", "--pg-connections", "1")
	s.enqueue("f", `{"task_id":"a"}`)
	s.leaves("")
	metrics := "http://" + p.WaitLine(`listening for HTTP.*address=(\S+)`)[1] + "/metrics"
	resp := must(http.DefaultClient.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, metrics, nil))(t)))(t)
	defer resp.Body.Close()
	if !strings.Contains(string(must(io.ReadAll(resp.Body))(t)), "reparto_outbox_relayed_total 1") {
		t.Error("the metrics do not count the row")
	}
}

func TestBalancer_OutboxOfAPrincipal_HasItsTasksAndRights(t *testing.T) {
	t.Parallel()
	s := emptyShop(t)
	s.startBalancer("--store", s.url, "--outbox=shop", "--auth", authFile(t)).dial(client.WithToken("secret"))
	must(s.client.Enqueue(t.Context(), client.DurableTask{ID: "direct", Function: "f", Unique: "once"}))(t)
	s.enqueue("f", `{"task_id":"duplicate","unique":"once"}`)
	s.enqueue("f", `{"task_id":"later","after":"direct"}`)
	s.enqueue("secret", `{"task_id":"forbidden"}`)
	s.leaves("forbidden=MAY_NOT_SUBMIT")
	if got := s.tasks(); !slices.Equal(got, []string{"later", "direct"}) || string(s.task("later").Payload) != "x" {
		t.Errorf("the principal has the tasks %v, or can't read a payload", got)
	}
}

func TestBalancers_KilledInTurn_EachCommittedRowIsOneTask(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := emptyShop(t)
	s.exec("CREATE TABLE orders (task text)")
	var balancers [2]*testkit.Process
	start := func(i int) {
		balancers[i], s.address = testkit.StartBalancer(t, binaries.Path(t, "balancer"),
			"--store", s.url, "--node", fmt.Sprint("n", i), "--outbox=shop", "--auth", authFile(t))
	}
	start(0)
	start(1)
	var placed, wanted atomic.Int64
	var placing sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer placing.Wait()
	defer stop()
	placing.Go(func() { placeOrders(ctx, s.url, &placed, &wanted) })
	for round := range testkit.Scale(4, 20) {
		wanted.Store(placed.Load() + 50)
		testkit.Eventually(t, "orders are placed", func() bool { return placed.Load() >= wanted.Load() })
		balancers[round%2].Kill()
		start(round % 2)
	}
	stop()
	placing.Wait()

	s.leaves("")
	want := strings.Fields(s.text("SELECT string_agg(task, ' ' ORDER BY task) FROM orders"))
	got := s.dial(client.WithToken("secret")).tasks()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%d orders are committed, and %d tasks exist, or others", len(want), len(got))
	}
}

// The outbox relay borrows database connections from the balancer's store, and the store changes the query planner's
// settings on its connections. The test checks that the relay's statements still run with the default settings.
// Otherwise PostgreSQL would join the outbox's two tables by comparing every pair of rows.
func TestBalancer_RelayOnAConnectionOfTheStore_HasTheUsualPlanner(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec(`CREATE TABLE seen (changed text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO public.seen SELECT coalesce(string_agg(name, ' '), '') FROM pg_settings
	WHERE name ~ '^enable_' AND setting <> boot_val OR setting = 'force_generic_plan';
	RETURN NULL;
END $$;
CREATE TRIGGER note AFTER DELETE ON reparto_outbox.task EXECUTE FUNCTION note()`)
	s.startBalancer("--store", s.url, "--outbox").enqueue("f", "{}")
	s.leaves("")
	if changed := s.text("SELECT changed FROM seen"); changed != "" {
		t.Errorf("the relay works with the store's %s", changed)
	}
}

func TestBalancers_WorkerOnlyAtTheOther_LogNamesACureThatWorks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := emptyShop(t)
	start := func(node string, flags ...string) (*testkit.Process, string) {
		flags = append(flags, "--store", s.url, "--outbox", "--node", node, "--lease", "5s")
		return testkit.StartBalancer(t, binaries.Path(t, "balancer"), flags...)
	}
	ran := make(chan string, 10)
	work := func(address string) {
		handlers := worker.Handlers{"f": func(_ context.Context, task worker.Task) ([]byte, error) {
			ran <- task.ID
			return nil, nil
		}}
		quiet := worker.Options{Log: slog.New(slog.DiscardHandler)}
		testkit.Background(t, func(ctx context.Context) error { return worker.Serve(ctx, address, handlers, quiet) })
	}
	without, _ := start("without")
	s.enqueue("f", "{}")
	s.leaves("")
	with, address := start("with")
	work(address)
	cure := without.WaitLine(`find no worker.*function=f.*start all balancers with (--link) (\w+)`)[1:]

	with.Kill()
	without.Kill()
	start("without", cure...)
	_, address = start("with", cure...)
	work(address)
	testkit.Receive(t, "the job runs", ran)
}
