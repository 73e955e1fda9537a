package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/grpconly"
	"reparto/internal/test/testkit/memnet"
)

// cutOffStore fails every write.
type cutOffStore struct{ *memory.Store }

func (cutOffStore) Write(context.Context, []task.Change) ([]task.Verdict, error) {
	return nil, errors.New("no route to the database")
}

// dialName returns a client for a name with a balancer for each store.
func dialName(t *testing.T, stores ...dispatch.Store) *client.Client {
	var state resolver.State
	host := memnet.New().Host()
	for i, s := range stores {
		b := grpconly.Serve(t, host.Listen(fmt.Sprint("127.0.0.1:", 9090+i)), grpconly.Options{Dispatch: dispatch.Options{Store: s}})
		state.Addresses = append(state.Addresses, resolver.Address{Addr: b.Address})
	}
	name := manual.NewBuilderWithScheme("dns")
	name.InitialState(state)
	c, err := client.Dial("balancers.test:1", client.WithDialOptions(grpc.WithResolvers(name), grpc.WithContextDialer(host.Dial)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestEnqueue_StoreFailsAtTheFirstAddresses_ReachesTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := memory.New()
		c := dialName(t, cutOffStore{shared}, cutOffStore{shared}, shared)
		tasks := make([]client.DurableTask, 10)
		for i := range tasks {
			tasks[i].Function = "f"
		}
		for _, r := range c.EnqueueAll(t.Context(), tasks) {
			if r.Err != nil {
				t.Error(r.Err)
			}
		}
	})
}

func TestEnqueue_StoreFailsEverywhere_ReportsTheRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialName(t, cutOffStore{memory.New()})
		_, err := c.Enqueue(t.Context(), client.DurableTask{Function: "f"})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != "STORE_UNAVAILABLE" || errors.Is(err, client.ErrFateUnknown) {
			t.Errorf("got %v", err)
		}
	})
}
