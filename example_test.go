package reparto_test

import (
	"context"
	"fmt"
	"log/slog"

	"reparto"
	"reparto/worker"
	"reparto/worker/typed"
)

var Greet = typed.DefineJob[string]("greet")

func greet(_ context.Context, _ worker.Task, name string) error {
	fmt.Println("Hello,", name)
	return nil
}

func Example() {
	ctx := context.Background()
	b, err := reparto.Start(ctx, reparto.Options{
		Store: "memory:", // or "file:reparto-data", or "postgres:///shop"
		Log:   slog.New(slog.DiscardHandler),
	})
	if err != nil {
		panic(err)
	}
	defer b.Close()
	go b.Work(ctx, Greet.Handlers(greet)) //nolint:errcheck // Work logs its error

	id, err := Greet.Enqueue(ctx, b.Client(), "Ada")
	if err != nil {
		panic(err)
	}
	if _, err := b.Client().Wait(ctx, id); err != nil {
		panic(err)
	}
	// Output: Hello, Ada
}
