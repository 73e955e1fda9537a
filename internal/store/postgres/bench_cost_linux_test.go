package postgres

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// BenchmarkCost measures what a task costs from its Enqueue to its outcome, for sizing: processor
// time of the whole server and of the balancer, and bytes. The server's time includes a vacuum and
// a checkpoint. Each caller has one task at a time in Enqueue; payload and result don't compress.
func BenchmarkCost(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer", "worker"}}
	defer programs.Remove()
	for _, c := range []struct{ callers, each, bytes int }{{1024, 50, 8}, {1024, 100, 100}, {1024, 50, 1000}, {1024, 10, 10_000}, {32, 600, 100}, {1, 3000, 100}} {
		b.Run(fmt.Sprintf("callers=%d/bytes=%d", c.callers, c.bytes), func(b *testing.B) {
			server := servers.NewPostgres(b)
			url := server.Database(b)
			sdk, balancer := startBalancer(b, programs, url, true)
			before, tasks := measureCosts(b, url, server, balancer), 0
			for b.Loop() {
				awaitAll(b, sdk, enqueueRandom(b, sdk, c.callers, c.each, c.bytes))
				tasks += c.callers * c.each
			}
			for unit, total := range measureCosts(b, url, server, balancer) {
				b.ReportMetric((total-before[unit])/float64(tasks), unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// enqueueRandom is enqueue with random payloads.
func enqueueRandom(b *testing.B, c *client.Client, callers, each, size int) []string {
	last := make([]string, callers)
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			t := client.DurableTask{Function: "echo", Payload: make([]byte, size)}
			for range each {
				_, _ = rand.Read(t.Payload) // never fails
				var err error
				if last[i], err = c.Enqueue(b.Context(), t); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	return last
}

// measureCosts returns the totals so far, by the unit that they have per task.
func measureCosts(b *testing.B, url string, server *servers.Postgres, balancer *testkit.Process) map[string]float64 {
	execute(b, url, "VACUUM", "CHECKPOINT")
	conn, err := pgx.Connect(b.Context(), url)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = conn.Close(b.Context()) }()
	var log, outcomes, commits float64
	if err := conn.QueryRow(b.Context(), `SELECT (pg_current_wal_lsn() - '0/0')::float8, txid_current()::float8,
	(SELECT sum(pg_total_relation_size(relid))::float8 FROM pg_partition_tree('reparto.outcome'))`).Scan(&log, &commits, &outcomes); err != nil {
		b.Fatal(err)
	}
	pid, err := os.ReadFile(filepath.Join(server.Dir, "data", "postmaster.pid"))
	if err != nil {
		b.Fatal(err)
	}
	postmaster, _, _ := strings.Cut(string(pid), "\n")
	return map[string]float64{
		"server-µs":   float64(familyTime(postmaster).Microseconds()),
		"balancer-µs": float64(familyTime(strconv.Itoa(balancer.Cmd.Process.Pid)).Microseconds()),
		"log-B":       log, "stored-B": outcomes, "commits": commits,
	}
}

// familyTime returns the processor time of a process and of its children, also of those that have
// ended.
func familyTime(pid string) (total time.Duration) {
	all, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range all {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
		}
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if parent := fields[1]; parent != pid && path != "/proc/"+pid+"/stat" {
			continue
		}
		for _, field := range fields[11:15] { // in user and kernel mode: its own, and of ended children
			ticks, _ := strconv.Atoi(field)
			total += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return total
}
