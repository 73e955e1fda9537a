package main

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"reparto/client"
	"reparto/internal/server"
	"reparto/worker"
)

// list is a join: it returns the results of its dependencies, with commas between them.
func list(_ context.Context, t worker.Task) ([]byte, error) {
	results := make([][]byte, len(t.Inputs))
	for i, in := range t.Inputs {
		results[i] = in.Result
	}
	return bytes.Join(results, []byte(",")), nil
}

// playGraph runs three sums, a join of them, and a sum of that. It returns an error if the result is
// wrong.
func playGraph(ctx context.Context, s *server.Server, out io.Writer) error {
	c, err := client.Dial(s.Addr().String())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // its calls have reported their errors
	parts := [][]byte{[]byte("1,2"), []byte("3,4"), []byte("5,6")}
	joined, err := c.MapJoin(ctx, client.DurableTask{Function: "sum"}, parts, client.DurableTask{Function: "list", ID: "parts"})
	if err != nil {
		return err
	}
	total, err := c.Run(ctx, client.DurableTask{Function: "sum", ID: "total", After: client.After{IDs: []string{joined}, Pipe: true}})
	if err != nil {
		return err
	}
	listed, err := c.Wait(ctx, joined)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, `
A graph, in which each task waits for those on its left:
  sum %s ─┐
  sum %s ─┼─▶ list = %s ─▶ sum = %s
  sum %s ─┘
  http://%v/console/tasks/total draws it
`, parts[0], parts[1], listed.Result, total.Result, parts[2], s.HTTPAddr())
	if string(total.Result) != "21" {
		return fmt.Errorf("the graph's result is %s, not 21", total.Result)
	}
	return err
}
