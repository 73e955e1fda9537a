package river

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/client"
	"reparto/internal/border/outbox"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// startShop adds the outbox and a table of orders to River's database.
func startShop(b *testing.B) (*pair, *pgxpool.Pool) {
	p := start(b, false)
	pool, err := pgxpool.New(b.Context(), p.application+"&pool_max_conns=64")
	check(b, err)
	b.Cleanup(pool.Close)
	_, err = pool.Exec(b.Context(), outbox.SQL+"CREATE TABLE orders (id bigserial PRIMARY KEY)")
	check(b, err)
	return p, pool
}

// relay runs a relay with the default settings until the returned function is called.
func (p *pair) relay(b *testing.B) (stop func()) {
	server, err := pgdial.New(p.application)
	check(b, err)
	r := outbox.NewRelay(p.reparto, outbox.Options{Connect: server.Connect, Poll: 100 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	return func() { cancel(); running.Wait() }
}

func order(ctx context.Context, pool *pgxpool.Pool, enqueue func(pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "INSERT INTO orders DEFAULT VALUES"); err != nil {
			return err
		}
		return enqueue(tx)
	})
}

func addRow(ctx context.Context) func(pgx.Tx) error {
	return func(tx pgx.Tx) error {
		row, err := client.OutboxRow(ctx, client.DurableTask{Function: "echo", Payload: []byte(payload)})
		if err == nil {
			_, err = tx.Exec(ctx, client.OutboxSQL, row.Args()...)
		}
		return err
	}
}

// BenchmarkOutboxCommit compares an application's transactions, each with an order and a task. The
// relay runs meanwhile.
func BenchmarkOutboxCommit(b *testing.B) {
	for _, connections := range []int{1, 16, 64} {
		b.Run(fmt.Sprint("connections=", connections), func(b *testing.B) {
			p, pool := startShop(b)
			defer p.relay(b)()
			const orders = 1024
			all := func(enqueue func(pgx.Tx) error) func() {
				return func() {
					var running sync.WaitGroup
					for range connections {
						running.Go(func() {
							for range orders / connections {
								if err := order(b.Context(), pool, enqueue); err != nil {
									b.Error(err)
								}
							}
						})
					}
					running.Wait()
				}
			}
			compare(b, orders, all(addRow(b.Context())), all(func(tx pgx.Tx) error {
				_, err := p.river.InsertTx(b.Context(), tx, job{payload}, nil)
				return err
			}))
		})
	}
}

// BenchmarkOutboxRelay moves a backlog to a balancer that uses the same server.
func BenchmarkOutboxRelay(b *testing.B) {
	p, pool := startShop(b)
	const rows = 10_000
	for b.Loop() {
		b.StopTimer()
		_, err := pool.Exec(b.Context(), "SELECT reparto_outbox.enqueue('echo', $1) FROM generate_series(1, $2)", payload, rows)
		check(b, err)
		b.StartTimer()
		stop := p.relay(b)
		testkit.Eventually(b, "the outbox is empty", func() (empty bool) {
			check(b, pool.QueryRow(b.Context(), "SELECT max(seq) IS NULL FROM reparto_outbox.task, pg_sleep(0.01)").Scan(&empty))
			return empty
		})
		stop()
	}
	b.ReportMetric(float64(b.N*rows)/b.Elapsed().Seconds(), "rows/s")
}

// BenchmarkOutboxLatency measures from a commit to its handler, after pauses of up to 200 ms.
func BenchmarkOutboxLatency(b *testing.B) {
	p, pool := startShop(b)
	defer p.relay(b)()
	began := make(chan time.Time, 1)
	p.work(b, func(context.Context, worker.Task) ([]byte, error) { began <- time.Now(); return nil, nil })
	var times []time.Duration
	for b.Loop() {
		for pause := range 10 {
			_, err := pool.Exec(b.Context(), "SELECT pg_sleep($1)", float64((pause*23+len(times))%200)/1000)
			check(b, err)
			check(b, order(b.Context(), pool, addRow(b.Context())))
			committed := time.Now()
			times = append(times, testkit.Receive(b, "the handler begins", began).Sub(committed))
		}
	}
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(times[len(times)*99/100].Seconds()*1000, "p99-ms")
}
