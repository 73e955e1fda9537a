package commands

import (
	"context"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"reparto/internal/cli"
	"reparto/worker"
)

func TestPauseAndLimits_RelayedMethod_NameItsRoute(t *testing.T) {
	b := startBalancer(t, nil)
	desc := grpc_health_v1.Health_ServiceDesc // has a unary method and a stream
	desc.ServiceName = "shop.Stock"
	services := &worker.Services{}
	services.RegisterService(&desc, health.NewServer())
	conn, err := grpc.NewClient(b.address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	registered := make(chan struct{})
	ready := sync.OnceFunc(func() { close(registered) })
	wg.Go(func() {
		defer ready()
		_ = worker.Run(ctx, conn, services.Handlers(), worker.Options{OnRegistered: func(worker.Registration) { ready() }})
	})
	<-registered

	for name, isRelayed := range map[string]bool{"/shop.Stock/Watch": true, "/shop.Stock/Check": false, "/shop.Stock/": false, "/shop.Cart/Add": false} {
		for _, args := range [][]string{{"pause", name}, {"functions", "limits", name, "--max-running=1"}} {
			if code, _, said := b.asked(t, "", args...); code != cli.OK || strings.Contains(said, "the route /shop.Stock/:") != isRelayed {
				t.Errorf("%v: %s", args, said)
			}
		}
	}
}
