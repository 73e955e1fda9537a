package notify

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/test/testkit/servers"
)

// BenchmarkApplication measures what the link costs an application whose 8 sessions commit as fast as they can. A
// busy link sends 500 messages of 1 kB a second. The application that does not notify shows the part of that cost
// which is only processor time. The cases take turns, so that they share the machine's moods.
func BenchmarkApplication(b *testing.B) {
	const turn = 250 * time.Millisecond
	server := servers.NewPostgres(b)
	server.Set(b, "fsync", "on")
	server.Execute(b, "CREATE TABLE event (n int)")
	db, err := pgxpool.New(b.Context(), server.URL("postgres")+"&pool_max_conns=8")
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	x, commits := open(b, server.URL("postgres")), map[string]int64{}
	const insert = "INSERT INTO event VALUES (1)"
	for b.Loop() {
		for application, sql := range map[string]string{"plain": insert, "notifying": insert + "; NOTIFY event"} {
			for link, pause := range map[string]time.Duration{"idle": time.Hour, "busy": 2 * time.Millisecond} {
				ctx, cancel := context.WithTimeout(b.Context(), turn)
				var linked sync.WaitGroup
				linked.Go(func() { echo(ctx, x, pause) })
				commits[application+"-beside-"+link+"/s"] += commit(ctx, b, db, sql)
				linked.Wait()
				cancel()
			}
		}
	}
	for unit, n := range commits {
		b.ReportMetric(float64(n)/float64(b.N)/turn.Seconds(), unit)
	}
}

// echo lets x send messages to itself until ctx ends.
func echo(ctx context.Context, x *Transport, pause time.Duration) {
	for ticks := time.Tick(pause); ; {
		select {
		case <-ticks:
			_ = x.Send(x.Self(), make([]byte, 1000)) // the link may lose messages
		case <-x.events:
		case <-ctx.Done():
			return
		}
	}
}

// commit repeats a transaction in all sessions until ctx ends, and counts it.
func commit(ctx context.Context, b *testing.B, db *pgxpool.Pool, sql string) int64 {
	var n atomic.Int64
	var sessions sync.WaitGroup
	for range db.Config().MaxConns {
		sessions.Go(func() {
			for ; ctx.Err() == nil; n.Add(1) {
				if _, err := db.Exec(b.Context(), sql); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	sessions.Wait()
	return n.Load()
}
