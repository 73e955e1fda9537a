// Command application is the program of sdks_test.go on the Go SDK. Its arguments are ADDRESS and worker|client.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"reparto/client"
	"reparto/worker"
)

func main() {
	run := call
	if os.Args[2] == "worker" {
		run = work
	}
	err := run(context.Background(), os.Args[1])
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		log.Fatalln(refusal.Reason, refusal)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func work(ctx context.Context, address string) error {
	upper := func(_ context.Context, t worker.Task) ([]byte, error) { return bytes.ToUpper(t.Payload), nil }
	return worker.Serve(ctx, address, worker.Handlers{"go.upper": upper}, worker.Options{})
}

func call(ctx context.Context, address string) error {
	c, err := client.Dial(address)
	if err != nil {
		return err
	}
	defer c.Close()
	first, err := c.Enqueue(ctx, client.DurableTask{Function: "go.upper", Payload: []byte("first")})
	if err != nil {
		return err
	}
	second, err := c.Enqueue(ctx, client.DurableTask{
		Function: "go.upper", Payload: []byte("job"), Key: "k", After: client.After{IDs: []string{first}},
	})
	if err != nil {
		return err
	}
	job, err := c.Wait(ctx, second)
	if err != nil {
		return err
	}
	answer, err := c.Submit(ctx, client.Task{Function: "go.upper", Payload: []byte("call")})
	if err != nil {
		return err
	}
	fmt.Printf("%s %s\n", job.Result, answer.Result)
	return nil
}
