package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"
	"sync"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

func ExampleClient_Submit() {
	address, stop := startReparto()
	defer stop()

	c, err := client.Dial(address)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	out, err := c.Submit(context.Background(), client.Task{Function: "upper", Payload: []byte("hola")})
	fmt.Println(string(out.Result), err)

	_, err = c.Submit(context.Background(), client.Task{Function: "upper"})
	if failed, ok := errors.AsType[*client.TaskError](err); ok {
		fmt.Println(failed.Reason, failed.Message)
	}
	// Output:
	// HOLA <nil>
	// HANDLER_ERROR nothing to do
}

func ExampleClient_SubmitFunc() {
	address, stop := startReparto()
	defer stop()

	c, err := client.Dial(address)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	words := []string{"many", "in", "flight"}
	results := make([]string, len(words))
	var done sync.WaitGroup
	for i, word := range words {
		done.Add(1)
		c.SubmitFunc(context.Background(), client.Task{Function: "upper", Payload: []byte(word)}, func(out client.Outcome, err error) {
			defer done.Done()
			results[i] = string(out.Result)
		})
	}
	done.Wait()
	fmt.Println(strings.Join(results, " "))
	// Output: MANY IN FLIGHT
}

func ExampleClient_Enqueue() {
	address, stop := startReparto()
	defer stop()

	c, err := client.Dial(address)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	id, err := c.Enqueue(context.Background(), client.DurableTask{Function: "upper", Payload: []byte("hola"), MaxAttempts: 5})
	if err != nil {
		log.Fatal(err)
	}
	// The task is now on disk. Any program that has its ID can wait for its outcome.
	out, err := c.Wait(context.Background(), id)
	fmt.Println(string(out.Result), err)

	info, err := c.Get(context.Background(), id)
	fmt.Println(info.State, len(info.Attempts), err)
	// Output:
	// HOLA <nil>
	// SUCCEEDED 1 <nil>
}

// startReparto starts a balancer and a worker in this process.
func startReparto() (address string, stop func()) {
	t := &cleanups{}
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"upper": func(_ context.Context, t worker.Task) ([]byte, error) {
		if len(t.Payload) == 0 {
			return nil, errors.New("nothing to do")
		}
		return []byte(strings.ToUpper(string(t.Payload))), nil
	}}, worker.Options{Slots: 16})
	return b.Address(), t.run
}

// cleanups replaces *testing.T, which examples don't have.
type cleanups []func()

func (c *cleanups) Helper()                           {}
func (c *cleanups) Errorf(format string, args ...any) { log.Printf(format, args...) }
func (c *cleanups) Fatalf(format string, args ...any) { log.Fatalf(format, args...) }
func (c *cleanups) Cleanup(f func())                  { *c = append(*c, f) }

func (c *cleanups) run() {
	for _, f := range slices.Backward(*c) {
		f()
	}
}
