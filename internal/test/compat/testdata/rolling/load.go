// Command load is a client of rolling_test.go. Its arguments are submit|enqueue, the addresses of two balancers, and
// a function that returns its payload. It runs a task for each line of its input, and prints "ok" or the error.
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
)

const patience = time.Minute

type load struct {
	here, there *client.Client
	function    string
}

func main() {
	l := load{here: dial(os.Args[2]), there: dial(os.Args[3]), function: os.Args[4]}
	run := l.submit
	if os.Args[1] == "enqueue" {
		run = l.enqueue
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		// This size needs each way in which balancers compare the content of tasks.
		payload := []byte(lines.Text() + strings.Repeat(".", 1000))
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		out, err := run(ctx, payload)
		cancel()
		switch {
		case err != nil:
			fmt.Printf("%q\n", err)
		case !bytes.Equal(bytes.TrimSpace(out.Result), payload):
			fmt.Printf("the result is %q\n", out.Result)
		default:
			fmt.Println("ok")
		}
	}
}

func dial(address string) *client.Client {
	c, err := client.Dial(address, client.WithConnectTimeout(patience))
	if err != nil {
		log.Fatal(err)
	}
	return c
}

func (l load) submit(ctx context.Context, payload []byte) (client.Outcome, error) {
	return l.here.Submit(ctx, client.Task{Function: l.function, Payload: payload, Timeout: patience})
}

// enqueue enqueues a task, repeats that at the other balancer as an SDK does after a lost answer, and waits there.
func (l load) enqueue(ctx context.Context, payload []byte) (client.Outcome, error) {
	id, err := l.here.Enqueue(ctx, client.DurableTask{Function: l.function, Payload: payload})
	if err != nil {
		return client.Outcome{}, fmt.Errorf("enqueue: %w", err)
	}
	task := &pb.EnqueueTask{TaskId: id, FreshId: true, Function: l.function, Payload: payload}
	again := &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{task}}
	for {
		var answer pb.EnqueueResponse
		if err := l.there.Invoke(ctx, pb.TaskService_Enqueue_FullMethodName, again, &answer); err != nil {
			return client.Outcome{}, fmt.Errorf("repeat: %w", err)
		}
		result := answer.GetResults()[0]
		if result.GetExisted() {
			return l.there.Wait(ctx, id)
		}
		if codes.Code(result.GetError().GetCode()) != codes.Unavailable { // which SDKs retry
			return client.Outcome{}, fmt.Errorf("the repeat does not join the task: %v", result)
		}
	}
}
