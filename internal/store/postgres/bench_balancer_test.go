package postgres

import (
	"os/exec"
	"sync"
	"testing"

	"reparto/client"
	"reparto/internal/services"
	"reparto/internal/testkit"
)

// BenchmarkBalancer compares calls of the SDK with the bare program. The balancer and the
// worker are processes of their own, so it reports no processor time.
func BenchmarkBalancer(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer", "worker"}}
	defer programs.Remove()
	for _, load := range []struct {
		name                  string
		callers, tasks, group int
		finish                bool
	}{
		{"one", 1, 1, 1, false},
		{"enqueue", 1024, 8192, 256, false},
		{"life", 1024, 8192, 256, true},
	} {
		b.Run(load.name, func(b *testing.B) {
			server := services.NewPostgres(b)
			_, bare, c := openBesideAt(b, server)
			sdk := startBalancer(b, programs, server.Database(b), load.finish)
			for b.Loop() {
				var groups, ends []*bareColumns
				for range load.tasks / load.group {
					changes := newTasks(load.group)
					groups, ends = append(groups, columnsOf(changes)), append(ends, columnsOf(outcomesOf(changes)))
				}
				c.measure(b, false, func() {
					if last := enqueue(b, sdk, load.callers, load.tasks/load.callers); load.finish {
						awaitAll(b, sdk, last)
					}
				})
				c.measure(b, true, func() {
					for i := range groups {
						if insertBare(b, bare, groups[i]); load.finish {
							finishBare(b, bare, ends[i])
						}
					}
				})
			}
			c.reportRates(b, load.tasks)
		})
	}
}

func startBalancer(b *testing.B, programs *testkit.Binaries, url string, withWorker bool) *client.Client {
	cmd := exec.Command(programs.Path(b, "balancer"), "--grpc=127.0.0.1:0", "--http=", "--legacy-clients=", "--legacy-workers=", "--store", url)
	balancer := testkit.Start(b, cmd)
	address := balancer.WaitLine(`listening for gRPC.*address=(\S+)`)[1]
	if withWorker {
		testkit.Start(b, exec.Command(programs.Path(b, "worker"), "--balancer", address, "--slots=1024"))
	}
	c, err := client.Dial(address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	return c
}

// enqueue lets each caller enqueue tasks one after another, and returns the last ID of each.
// Tasks run in order, so these finish last.
func enqueue(b *testing.B, c *client.Client, callers, each int) []string {
	last := make([]string, callers)
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			for range each {
				var err error
				if last[i], err = c.Enqueue(b.Context(), client.DurableTask{Function: "echo", Payload: []byte("123456789")}); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	return last
}

func awaitAll(b *testing.B, c *client.Client, ids []string) {
	for _, err := range c.WaitAll(b.Context(), ids) {
		if err != nil {
			b.Fatal(err)
		}
	}
}
