//go:build unix

package outbox

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/clitest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/repartotest"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "outbox"}}

func TestMain(m *testing.M) {
	testkit.Overlap(4)
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

func TestFlags_Documentation_ListsAll(t *testing.T) {
	clitest.Keys(t, newCommand(), cli.LogReloadable)
}

func TestFlags_Names_LeaveTaskVariablesFree(t *testing.T) { clitest.NoTaskFlags(t, newCommand()) }

func must[V any](v V, err error) func(*testing.T) V {
	return func(t *testing.T) V {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// command runs the program to its end, and demands an exit code and a part of its output.
func command(t *testing.T, code int, want string, args ...string) string {
	t.Helper()
	out := new(testkit.Output)
	if got := run(t.Context(), args, strings.NewReader(""), out, out); got != code || !strings.Contains(out.String(), want) {
		t.Fatalf("outbox %v: exit code %d, want %d and %q in:\n%s", args, got, code, want, out)
	}
	return out.String()
}

// shop is an application's database with an outbox, and a balancer.
type shop struct {
	t            *testing.T
	url, address string
	db           *pgx.Conn
	client       *client.Client
}

func newShop(t *testing.T) *shop {
	s := emptyShop(t)
	command(t, cli.OK, "installed", "install", s.url)
	return s
}

// emptyShop returns a shop without an outbox.
func emptyShop(t *testing.T) *shop {
	s := &shop{t: t, url: servers.SharedPostgres(t).Database(t)}
	s.db = s.connect()
	return s
}

func (s *shop) connect() *pgx.Conn {
	conn := must(pgx.Connect(s.t.Context(), s.url))(s.t)
	s.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(s.t.Context())) })
	return conn
}

func (s *shop) startBalancer(args ...string) *shop {
	_, s.address = testkit.StartBalancer(s.t, binaries.Path(s.t, "balancer"), args...)
	return s.dial()
}

// inProcess starts a balancer that needs no flags.
func (s *shop) inProcess() *shop {
	s.address = repartotest.Start(s.t).Address()
	return s.dial()
}

func (s *shop) dial(options ...client.Option) *shop {
	c := must(client.Dial(s.address, options...))(s.t)
	s.t.Cleanup(func() { _ = c.Close() })
	s.client = c
	return s
}

// relay runs a relay in this process.
func (s *shop) relay(args ...string) (log *testkit.Output, stop func()) {
	log = new(testkit.Output)
	ctx, cancel := context.WithCancel(s.t.Context())
	code := make(chan int, 1)
	args = append([]string{"--from", s.url, "--balancer", s.address, "--poll", "5ms"}, args...)
	go func() { code <- run(ctx, args, strings.NewReader(""), log, log) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if got := testkit.Receive(s.t, "the relay ends", code); got != cli.OK || s.t.Failed() {
			s.t.Errorf("exit code %d after:\n%s", got, log)
		}
	})
	s.t.Cleanup(stop)
	return log, stop
}

func (s *shop) exec(sql string, args ...any) {
	s.t.Helper()
	must(s.db.Exec(s.t.Context(), sql, args...))(s.t)
}

func (s *shop) enqueue(function, options string) {
	s.t.Helper()
	s.exec("SELECT reparto_outbox.enqueue($1, 'x', $2)", function, options)
}

func (s *shop) text(query string) (text string) {
	s.t.Helper()
	if err := s.db.QueryRow(s.t.Context(), query).Scan(&text); err != nil {
		s.t.Fatal(err)
	}
	return text
}

// leaves waits until the table has these rows: their IDs, with the beginning of any refusal after a =.
func (s *shop) leaves(want string) {
	s.t.Helper()
	got := ""
	defer func() {
		if got != want {
			s.t.Logf("the rows are %.500q", got)
		}
	}()
	testkit.Eventually(s.t, "the rows are "+want, func() bool {
		got = s.text(`SELECT coalesce(string_agg(id || coalesce('=' || split_part(refusal, ':', 1), ''), ' ' ORDER BY seq), '') FROM reparto_outbox.task`)
		return got == want
	})
}

func (s *shop) task(id string) client.TaskInfo {
	s.t.Helper()
	return must(s.client.Get(s.t.Context(), id, client.WithPayload()))(s.t)
}

// tasks returns the IDs of the balancer's tasks.
func (s *shop) tasks() (ids []string) {
	for info, err := range s.client.List(s.t.Context(), client.Filter{}) {
		ids = append(ids, must(info, err)(s.t).ID)
	}
	return ids
}
