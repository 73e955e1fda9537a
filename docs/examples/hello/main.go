// Command hello is a balancer, a worker and their caller in one process. It makes one call and runs one job:
//
//	go run ./docs/examples/hello
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"strings"

	"reparto"
	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

var Count = typed.Define[string, int]("count")
var Greet = typed.DefineJob[string]("greet") // stored, and retried for hours

var handlers = worker.Merge(Count.Handlers(count), Greet.Handlers(greet))

func count(ctx context.Context, t worker.Task, text string) (int, error) {
	return len(strings.Fields(text)), nil
}

func greet(ctx context.Context, t worker.Task, name string) error {
	fmt.Println("Hello,", name)
	return nil
}

func callAndEnqueue(ctx context.Context, c *client.Client) error {
	words, err := Count.Submit(ctx, c, "one two")
	if err != nil {
		return err
	}
	fmt.Println(words, "words")

	id, err := Greet.Enqueue(ctx, c, "Ana")
	if err != nil {
		return err
	}
	return Greet.Wait(ctx, c, id)
}

func main() {
	slog.SetLogLoggerLevel(slog.LevelWarn) // by default, the log also says who connects and leaves
	ctx := context.Background()
	b, err := reparto.Start(ctx, reparto.Options{Store: "memory:"}) // or "file:DIRECTORY", or "postgres://…"
	if err != nil {
		log.Fatal(err)
	}
	go b.Work(ctx, handlers) //nolint:errcheck // Work logs its error, and Close waits for it

	err = callAndEnqueue(ctx, b.Client())
	if err := errors.Join(err, b.Close()); err != nil {
		log.Fatal(err)
	}
}
