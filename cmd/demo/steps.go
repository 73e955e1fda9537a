package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/server"
	"reparto/worker"
)

// order returns a handler with three steps. Its result says which worker has done each.
func order(workerID string) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		var done []string
		for _, name := range []string{"reserve", "charge", "ship"} {
			by, err := worker.StepWith(ctx, name, worker.StepOptions{Attempts: 3}, func(ctx context.Context) (string, error) {
				worker.Log(ctx, workerID+" begins the step "+name)
				if name == "ship" && t.Attempt == 1 {
					<-ctx.Done() // so that the kill comes in the middle of this step
				}
				return workerID, ctx.Err()
			})
			if err != nil {
				return nil, err
			}
			done = append(done, name+" by "+by)
		}
		return []byte(strings.Join(done, ", ")), nil
	}
}

// playSteps runs an order, and kills its worker during the last step. It returns an error unless
// another worker does that step and no other.
func playSteps(ctx context.Context, s *server.Server, out io.Writer) error {
	c, err := client.Dial(s.Addr().String())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // its calls have reported their errors
	first, err := startNode(ctx, "worker", "worker-4", s.Addr().String())
	if err != nil {
		return err
	}
	defer first.stop()
	id, err := c.Enqueue(ctx, client.DurableTask{Function: "order", ID: "order", TTL: 5 * time.Minute})
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "\nA task with three steps, whose worker dies:")
	for item, err := range c.Output(ctx, id, client.OutputOptions{Follow: true}) {
		if err != nil {
			return err
		}
		if item.Line != "" {
			fmt.Fprintln(out, " ", item.Line)
		}
		if item.Line == "worker-4 begins the step ship" {
			first.kill()
			fmt.Fprintln(out, "  kill -9 of worker-4")
			second, err := startNode(ctx, "worker", "worker-5", s.Addr().String())
			if err != nil {
				return err
			}
			defer second.stop()
		}
	}
	o, err := c.Wait(ctx, id)
	if err != nil {
		return err
	}
	if want := "reserve by worker-4, charge by worker-4, ship by worker-5"; string(o.Result) != want {
		return fmt.Errorf("the order's result is %q, not %q", o.Result, want)
	}
	_, err = fmt.Fprintf(out, "  result: %s\n  http://%v/console/tasks/%s shows its steps\n", o.Result, s.HTTPAddr(), id)
	return err
}

// newOrderWorker returns the command for a worker of playSteps.
func newOrderWorker() *cobra.Command {
	cmd := &cobra.Command{Use: "worker NAME BALANCER", Short: "be a worker that can be killed", Hidden: true, Args: cobra.ExactArgs(2)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		conn, err := grpc.NewClient(args[1], worker.DialOptions(nil)...)
		if err != nil {
			return err
		}
		ctx := beginNode(cmd, args[1])
		options := worker.Options{ID: args[0], DrainTimeout: time.Second}
		err = worker.Run(ctx, conn, worker.Handlers{"order": order(args[0])}, options)
		return errors.Join(err, conn.Close())
	}
	return cmd
}
