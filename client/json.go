package client

import (
	"context"
	"fmt"

	"reparto/internal/wire/argument"
	"reparto/internal/wire/jsonstring"
)

// SubmitJSON submits t with in, encoded as JSON, as its payload, and decodes the result
// into an Out. It blocks and fails as Client.Submit does, and also fails if in can't be
// encoded or the result can't be decoded. worker.JSON is the counterpart for workers.
//
//	thumb, err := client.SubmitJSON[Thumb](ctx, c, client.Task{Function: "resize"}, Image{URL: url})
func SubmitJSON[Out any](ctx context.Context, c *Client, t Task, in any) (out Out, err error) {
	if t.Payload, err = argument.Encode(in); err != nil {
		return out, fmt.Errorf("encode the payload of %s: %w", t.Function, err)
	}
	t.Metadata = jsonstring.Marked(t.Metadata, t.Payload)
	got, err := c.Submit(ctx, t)
	if err != nil {
		return out, err
	}
	if err := argument.Decode(got.Result, &out); err != nil {
		return out, fmt.Errorf("decode the result of task %s: %w", got.TaskID, err)
	}
	return out, nil
}
