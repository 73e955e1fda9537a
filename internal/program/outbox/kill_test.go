//go:build unix

package outbox

import (
	"context"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// order commits three orders with their tasks, and rolls back another one.
const order = `BEGIN; INSERT INTO orders SELECT reparto_outbox.enqueue('f', 'x') FROM generate_series(1, 3); COMMIT;
	BEGIN; INSERT INTO orders SELECT reparto_outbox.enqueue('f', 'x'); ROLLBACK; SELECT pg_sleep(0.002)`

// placeOrders runs order until ctx ends, and counts the times. It pauses when it is 20 ahead of
// wanted, so that the test has the same size however long a restart takes.
func placeOrders(ctx context.Context, url string, placed, wanted *atomic.Int64) {
	for pause := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pause {
		conn, err := pgx.Connect(ctx, url)
		for err == nil && ctx.Err() == nil {
			if placed.Load() >= wanted.Load()+20 {
				<-pause
			} else if _, err = conn.Exec(context.WithoutCancel(ctx), order); err == nil {
				placed.Add(1)
			}
		}
		if conn != nil {
			_ = conn.Close(context.WithoutCancel(ctx))
		}
	}
}

func TestRelay_AnythingKilled_EachCommittedRowIsOneTask(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	rounds := testkit.Scale(6, 45)
	server, dir := servers.NewPostgres(t), testkit.SocketDir(t)
	s := &shop{t: t, url: server.Database(t), address: "unix:" + filepath.Join(dir, "grpc")}
	command(t, cli.OK, "installed", "install", s.url)
	s.db = s.connect()
	s.exec("CREATE TABLE orders (task text)")
	startBalancer := func() *testkit.Process {
		p, _ := testkit.StartBalancer(t, binaries.Path(t, "balancer"), "--grpc", s.address, "--store", "file:"+filepath.Join(dir, "store"))
		return p
	}
	startRelay := func() *testkit.Process {
		return testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "outbox"), "--from", s.url, "--balancer", s.address, "--poll", "5ms"))
	}
	balancer, relays := startBalancer(), []*testkit.Process{startRelay(), startRelay()}

	var placed, wanted atomic.Int64
	var placing sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer placing.Wait()
	defer stop()
	for range 2 {
		placing.Go(func() { placeOrders(ctx, s.url, &placed, &wanted) })
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range rounds / 3 {
		for _, victim := range random.Perm(3) {
			wanted.Store(placed.Load() + 20 + random.Int64N(100))
			testkit.Eventually(t, "orders are placed", func() bool { return placed.Load() >= wanted.Load() })
			switch i := random.IntN(2); victim {
			case 0:
				relays[i].Kill()
				relays[i] = startRelay()
			case 1:
				balancer.Kill()
				balancer = startBalancer()
			default:
				server.Kill(t)
				server.Start(t)
			}
		}
	}
	stop()
	placing.Wait()

	s.db = s.connect()
	s.leaves("")
	want, got := strings.Fields(s.text("SELECT string_agg(task, ' ') FROM orders")), s.dial(client.WithConnectTimeout(testkit.Patience)).tasks()
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%d orders are committed, and %d tasks exist, or others", len(want), len(got))
	}
}
