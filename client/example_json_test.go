package client_test

import (
	"context"
	"errors"
	"fmt"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

// worker.JSON makes a handler of a function with types of your own, and SubmitJSON calls it.
func ExampleSubmitJSON() {
	add := func(_ context.Context, _ worker.Task, numbers []int) (total int, err error) {
		if len(numbers) == 0 {
			return 0, worker.Fail("NO_NUMBERS", errors.New("there is nothing to add"))
		}
		for _, n := range numbers {
			total += n
		}
		return total, nil
	}
	var t testkit.Example
	defer t.End()
	b := repartotest.Start(&t)
	b.Work(worker.Handlers{"add": worker.JSON(add)})
	ctx, c := context.Background(), b.Client()

	fmt.Println(client.SubmitJSON[int](ctx, c, client.Task{Function: "add"}, []int{1, 2, 3}))

	_, err := client.SubmitJSON[int](ctx, c, client.Task{Function: "add"}, []int{})
	if failed, ok := errors.AsType[*client.TaskError](err); ok {
		fmt.Println(failed.Reason)
	}
	// Output:
	// 6 <nil>
	// NO_NUMBERS
}
