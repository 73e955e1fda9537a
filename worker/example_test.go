package worker_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

// A complete worker. In this example it stops after one task.
func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background()) // for signals, see the example of Serve
	addr, shutDown := balancerWithOneTask("1,2,3,4,5", func(result string) {
		fmt.Println(result)
		stop()
	})
	defer shutDown()

	conn, err := grpc.NewClient(addr, worker.DialOptions(nil)...) // nil: plaintext
	if err != nil {
		fmt.Println(err)
		return
	}
	defer conn.Close()
	err = worker.Run(ctx, conn, worker.Handlers{
		"sum": func(ctx context.Context, t worker.Task) ([]byte, error) {
			total := 0
			for item := range strings.SplitSeq(string(t.Payload), ",") {
				n, err := strconv.Atoi(strings.TrimSpace(item))
				if err != nil {
					return nil, err // the task fails, and its client gets this error
				}
				total += n
			}
			return []byte(strconv.Itoa(total)), nil
		},
	}, worker.Options{Slots: 8})
	fmt.Println(err)
	// Output:
	// 15
	// <nil>
}

// balancerWithOneTask starts a balancer in this process and submits a task to it.
func balancerWithOneTask(payload string, done func(result string)) (addr string, shutDown func()) {
	t := &cleanups{}
	b := repartotest.Start(t)
	b.Client().SubmitFunc(context.Background(), client.Task{Function: "sum", Payload: []byte(payload)}, func(out client.Outcome, err error) {
		if err != nil {
			fmt.Println(err)
		}
		done(string(out.Result))
	})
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
