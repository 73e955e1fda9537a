package worker_test

import (
	"context"
	"fmt"

	"reparto/worker"
	"reparto/worker/typed"
	"reparto/worker/workertest"
)

// The handler runs twice, before and after its wait. The step runs once.
func ExampleStep() {
	count := typed.Define[string, int]("count")
	book := worker.JSON(func(ctx context.Context, _ worker.Task, title string) ([]int, error) {
		tries := worker.StepOptions{Attempts: 3}
		pages, err := worker.StepWith(ctx, "fetch", tries, func(context.Context) ([]string, error) {
			fmt.Println("fetching", title)
			return []string{"one", "three"}, nil
		})
		if err != nil {
			return nil, err
		}
		counts, err := count.StartAll(ctx, "page", pages)
		if err != nil {
			return nil, err
		}
		return worker.WaitAll(ctx, counts...)
	})

	run := workertest.Run{Children: count.Handlers(func(_ context.Context, _ worker.Task, page string) (int, error) {
		return len(page), nil
	})}
	result, err := run.Call(context.Background(), book, worker.Task{Payload: []byte(`"Odes"`)})
	fmt.Println(string(result), err)
	// Output:
	// fetching Odes
	// [3,5] <nil>
}
