package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

// startForExample runs a balancer for an example. A test would call repartotest.Start(t).
func startForExample() (b *repartotest.Balancer, stop func()) {
	t := new(testkit.Example)
	return repartotest.Start(t), t.End
}

func shout(_ context.Context, t worker.Task) ([]byte, error) { return append(t.Payload, '!'), nil }

func ExampleClient_Run() {
	b, stop := startForExample()
	defer stop()
	ctx, c := context.Background(), b.Client()

	b.Work(worker.Handlers{"shout": shout}, worker.Options{Slots: 16})
	out, err := c.Run(ctx, client.DurableTask{Function: "shout", Payload: []byte("hola")})
	fmt.Println(string(out.Result), err)
	// Output:
	// hola! <nil>
}

func ExampleClient_CancelTask() {
	b, stop := startForExample()
	defer stop()
	ctx, c := context.Background(), b.Client()

	id, err := c.Enqueue(ctx, client.DurableTask{Function: "shout"})
	if err != nil {
		log.Fatal(err)
	}
	info, err := c.CancelTask(ctx, id)
	fmt.Println(info.State, err)
	info, err = c.RetryTask(ctx, id)
	fmt.Println(info.State, err)
	// Output:
	// CANCELLED <nil>
	// QUEUED <nil>
}

func ExampleClient_List() {
	b, stop := startForExample()
	defer stop()
	ctx, c := context.Background(), b.Client()

	_, err := c.Enqueue(ctx, client.DurableTask{ID: "later", Function: "shout", Delay: time.Hour})
	if err != nil {
		log.Fatal(err)
	}
	for info, err := range c.List(ctx, client.Filter{State: client.Scheduled}) {
		fmt.Println(info.ID, err)
	}
	// Output:
	// later <nil>
}

func ExampleClient_SendJSON() {
	b, stop := startForExample()
	defer stop()
	ctx, c := context.Background(), b.Client()

	b.Work(worker.Handlers{"order": func(ctx context.Context, t worker.Task) ([]byte, error) {
		method, err := worker.ReceiveJSON[string](ctx, "payment", "paid")
		return []byte("paid by " + method), err
	}}, worker.Options{Slots: 16})

	id, err := c.Enqueue(ctx, client.DurableTask{Function: "order"})
	if err != nil {
		log.Fatal(err)
	}
	_, err = c.SendJSON(ctx, id, client.Signal{Name: "paid"}, "card")
	if err != nil {
		log.Fatal(err)
	}
	out, err := c.Wait(ctx, id)
	fmt.Println(string(out.Result), err)
	// Output:
	// paid by card <nil>
}

func ExampleWithMiddleware() {
	b, stop := startForExample()
	defer stop()
	ctx := context.Background()

	c := b.Client(client.WithMiddleware(func(_ context.Context, t *client.Outgoing) { t.Key = "acme" }))
	id, err := c.Enqueue(ctx, client.DurableTask{Function: "shout"})
	if err != nil {
		log.Fatal(err)
	}
	info, err := c.Get(ctx, id)
	fmt.Println(info.Key, err)
	// Output:
	// acme <nil>
}
