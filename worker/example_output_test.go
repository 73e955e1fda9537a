package worker_test

import (
	"context"
	"fmt"
	"strings"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

// A handler streams words, and a client reads them while it runs.
func ExampleEmit() {
	t := &cleanups{}
	defer t.run()
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"words": func(ctx context.Context, t worker.Task) ([]byte, error) {
		words := strings.Fields(string(t.Payload))
		worker.Logger(ctx).Info("split", "words", len(words))
		for _, word := range words {
			if err := worker.Emit(ctx, []byte(word)); err != nil {
				return nil, err
			}
		}
		worker.ReportProgress(ctx, 100, "done")
		return nil, nil
	}}, worker.Options{Slots: 16})

	ctx, c := context.Background(), b.Client()
	id, err := c.Enqueue(ctx, client.DurableTask{Function: "words", Payload: []byte("hola mundo")})
	if err != nil {
		fmt.Println(err)
		return
	}
	for item, err := range c.Output(ctx, id, client.OutputOptions{Follow: true}) {
		switch {
		case err != nil:
			fmt.Println(err)
		case item.Kind == client.OutputData:
			fmt.Println(item.Position, string(item.Data))
		case item.Kind == client.OutputLog:
			fmt.Println(item.Position, item.Line)
		case item.Kind == client.OutputProgress:
			fmt.Println(item.Position, item.Progress.Percent, item.Progress.Message)
		case item.Kind == client.OutputEnd:
			fmt.Println(item.Task.State)
		}
	}
	// Output:
	// 1:1 INFO split words=2
	// 1:2 hola
	// 1:3 mundo
	// 1:4 100 done
	// SUCCEEDED
}
