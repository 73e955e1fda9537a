package proxies

import (
	"context"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// The balancer of a client is frozen for good, so calls succeed only if they move to the other. Each
// kind of call has a client of its own, and can't rely on what another has found out.
func TestProxy_BalancerHangs_NewCallsSucceedAtTheOther(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		addresses := []string{testkit.FreePort(t), testkit.FreePort(t)}
		balancers := []*testkit.Process{startBalancerProcess(t, addresses[0]), startBalancerProcess(t, addresses[1])}
		p := startProxy(t, program, addresses[0], addresses[1])
		startCrew(t, addresses[0])
		startCrew(t, addresses[1])
		calls := map[string]func(context.Context, *client.Client) error{
			"Submit": func(ctx context.Context, c *client.Client) error {
				_, err := c.Submit(ctx, client.Task{Function: "echo"})
				return err
			},
			"Enqueue": func(ctx context.Context, c *client.Client) error {
				_, err := c.Enqueue(ctx, client.DurableTask{Function: "echo"})
				return err
			},
			"Run": func(ctx context.Context, c *client.Client) error {
				_, err := c.Run(ctx, client.DurableTask{Function: "echo"})
				return err
			},
		}
		clients := map[string]*client.Client{}
		for name, call := range calls {
			clients[name] = dialSDK(t, p.address)
			if err := call(t.Context(), clients[name]); err != nil {
				t.Fatal(err)
			}
		}
		hung := balancers[0]
		if submitted(t, addresses[0]) == 0 {
			hung = balancers[1]
		}
		hung.Signal(testkit.SIGSTOP)
		<-time.After(time.Second) // for so long, a client relies on its balancer's last sign of life
		var calling sync.WaitGroup
		for name, call := range calls {
			calling.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
				defer cancel()
				began := time.Now()
				if err := call(ctx, clients[name]); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				t.Logf("%s took %v", name, time.Since(began).Round(100*time.Millisecond))
			})
		}
		calling.Wait()
	})
}
