package proxies

import (
	"testing"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestProxy_SharedStore_AnyBalancerServesAnyTask: the proxy gives the calls of one address
// to both balancers, and each task is known everywhere. If one balancer dies, its tasks
// finish at the other.
func TestProxy_SharedStore_AnyBalancerServesAnyTask(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		url := servers.SharedPostgres(t).Database(t)
		one, two := testkit.FreePort(t), testkit.FreePort(t)
		var balancers []*testkit.Process
		for _, address := range []string{one, two} {
			b := startBinary(t, "balancer", "--grpc", address, "--node", address, "--store", url, "--lease", "6s", "--legacy-clients", "", "--legacy-workers", "")
			b.WaitLine("listening for gRPC")
			balancers = append(balancers, b)
		}
		p := startConfigured(t, program, one, two, shipped(t, program, sharedStore))
		var ids []string
		for i := 0; i < 8 || submitted(t, one) == 0 || submitted(t, two) == 0; i++ {
			if i == 64 {
				t.Fatal("one balancer got all of 64 tasks")
			}
			id, err := dialSDK(t, p.address).Enqueue(t.Context(), client.DurableTask{Function: "sum", Payload: []byte("1,2")})
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
		}
		for _, id := range ids {
			for range 2 { // at one balancer and at the other, as like as not
				if _, err := dialSDK(t, p.address).Get(t.Context(), id); err != nil {
					t.Errorf("Get: %v", err)
				}
			}
		}
		balancers[0].Kill()
		w := startBinary(t, "worker", "--balancer", p.direct[1])
		w.WaitLine("msg=registered")
		for _, id := range ids {
			if info, err := dialSDK(t, p.address).Wait(t.Context(), id); err != nil || string(info.Result) != "3" {
				t.Errorf("Wait: %+v, %v", info, err)
			}
		}
	})
}
