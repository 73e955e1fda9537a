package client

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/spans"
)

// OutboxSQL enqueues a task inside a transaction of your own PostgreSQL. Its arguments are those of
// Row.Args. docs/guides/outbox.md says how to install the function and run its relay.
const OutboxSQL = "SELECT reparto_outbox.enqueue_bytes($1, $2, $3)"

// maxOutboxPayload is the limit of that function, in bytes.
const maxOutboxPayload = 3 << 20

// Row is a task for OutboxSQL.
type Row struct {
	// ID is the task's ID. The balancer knows it a moment after the commit.
	ID string

	function, options string
	payload           []byte
}

// Args returns the arguments of OutboxSQL, for pgx or database/sql.
func (r Row) Args() []any { return []any{r.function, r.payload, r.options} }

// OutboxRow encodes a task, which exists if the transaction commits, and only then. It needs no
// Client. The task continues the trace of ctx, and its Delay counts from the statement.
//
//	row, err := client.OutboxRow(ctx, client.DurableTask{Function: "receipt", Payload: p})
//	_, err = tx.Exec(ctx, client.OutboxSQL, row.Args()...)
//
// The error is an *Error, for a task that can't be encoded. The statement checks the other values,
// and fails the transaction if one is invalid.
func OutboxRow(ctx context.Context, t DurableTask) (Row, error) {
	plain := Task{Function: t.Function, ID: t.ID, Key: t.Key, Metadata: t.Metadata}
	for _, err := range []error{plain.check(), t.OnFinish.check(t.ID), t.After.check(t.ID)} {
		if err != nil {
			return Row{}, err
		}
	}
	if len(t.Payload) > maxOutboxPayload {
		return Row{}, plain.invalid(reason.PayloadTooLarge, fmt.Sprintf("the payload has %d bytes, and the outbox takes %d; store it in your own table, and pass its key", len(t.Payload), maxOutboxPayload))
	}
	if t.ID == "" {
		t.ID = newID()
	}
	row := Row{ID: t.ID, function: t.Function, payload: t.Payload}
	if row.payload == nil {
		row.payload = []byte{} // drivers send nil as NULL
	}
	t.Function, t.Payload, t.Metadata = "", nil, spans.Inject(ctx, t.Metadata)
	message := &pb.EnqueueTask{}
	(*convert.Durable[Backoff, Callback, After])(&t).Enqueue(message)
	options, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(message)
	if err != nil {
		return Row{}, plain.invalid(reason.Options, err.Error())
	}
	row.options = string(options)
	return row, nil
}
