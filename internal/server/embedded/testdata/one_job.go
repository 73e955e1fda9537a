// This application runs one job on the store that its argument names.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"golang.org/x/sync/errgroup"

	"reparto"
	"reparto/worker"
	"reparto/worker/typed"
)

var double = typed.Define[int, int]("double")

func run(store string) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	b, err := reparto.Start(ctx, reparto.Options{Store: store})
	if err != nil {
		return err
	}
	defer b.Close()
	handlers := double.Handlers(func(_ context.Context, _ worker.Task, n int) (int, error) { return 2 * n, nil })
	parts, ctx := errgroup.WithContext(ctx)
	parts.Go(func() error { return b.Work(ctx, handlers, worker.Options{}) })
	parts.Go(func() error {
		defer stop()
		result, err := double.Run(ctx, b.Client(), 21, typed.Options{})
		fmt.Println("result:", result)
		return err
	})
	return parts.Wait()
}

func main() {
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
