//go:build unix

package embedded_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"reparto"
	"reparto/internal/test/testkit"
	"reparto/worker"
	"reparto/worker/typed"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "client", "outbox"}}

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVariable); role != "" {
		if err := runApplication(role, os.Getenv(storeVariable)); err != nil {
			fmt.Println("the application has failed:", err)
			os.Exit(1)
		}
		return
	}
	defer binaries.Remove()
	testkit.Overlap(4)
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a balancer until the test ends.
func start(t *testing.T, o reparto.Options) *reparto.Balancer {
	t.Helper()
	b, _ := startWithLog(t, o)
	return b
}

func startWithLog(t *testing.T, o reparto.Options) (*reparto.Balancer, *testkit.Output) {
	t.Helper()
	var log testkit.Output
	o.Log = log.Logger(slog.LevelInfo)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // which must not end the balancer
	b, err := reparto.Start(ctx, o)
	check(t, err)
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(&log)
		}
	})
	return b, &log
}

func work(t *testing.T, b *reparto.Balancer, h worker.Handlers) {
	testkit.Background(t, func(ctx context.Context) error { return b.Work(ctx, h, worker.Options{Slots: 8}) })
}

// patient returns a context that ends if a test waits in vain.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
	t.Cleanup(cancel)
	return ctx
}

var double = typed.Define[int, int]("double")

var doubling = double.Handlers(func(_ context.Context, _ worker.Task, n int) (int, error) { return 2 * n, nil })

func wantDoubled(t *testing.T, c *typed.Client) {
	t.Helper()
	if got, err := double.Run(patient(t), c, 21, typed.Options{}); got != 42 {
		t.Fatalf("got %d, %v; want 42", got, err)
	}
}

// database is the test's own connection.
type database struct {
	*pgxpool.Pool
	t *testing.T
}

func connect(t *testing.T, url string) database {
	pool, err := pgxpool.New(t.Context(), url+"&pool_max_conns=1")
	check(t, err)
	t.Cleanup(pool.Close)
	return database{pool, t}
}

func (d database) execute(sql string) {
	d.t.Helper()
	_, err := d.Exec(d.t.Context(), sql)
	check(d.t, err)
}

// count returns the number of rows of a table or subquery.
func (d database) count(from string, args ...any) (n int) {
	d.t.Helper()
	check(d.t, d.QueryRow(d.t.Context(), "SELECT count(*) FROM "+from, args...).Scan(&n))
	return n
}
