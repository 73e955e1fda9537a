package repartotest

import (
	"context"
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/warn"
)

// TakeOutboxSQL removes the rows from the outbox of a test's database, and returns them for RelayQuery.
const TakeOutboxSQL = `WITH taken AS (DELETE FROM reparto_outbox.task WHERE refusal IS NULL RETURNING *)
SELECT function, payload, (options || jsonb_build_object('task_id', id))::text AS options
FROM taken ORDER BY seq`

// TakeOutboxSignalsSQL is the same for the signals. Run it after TakeOutboxSQL.
const TakeOutboxSignalsSQL = `WITH taken AS (DELETE FROM reparto_outbox.signal WHERE refusal IS NULL RETURNING *)
SELECT 'signal' AS function, value AS payload,
	jsonb_build_object('task_id', task_id, 'signal', name, 'signal_id', signal_id)::text AS options
FROM taken ORDER BY seq`

// Rows is the result of a query, from pgx or database/sql.
type Rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
}

// Relay passes on rows for the outbox, without a database. If one is refused, it ends the test.
func (b *Balancer) Relay(ctx context.Context, rows ...client.Row) {
	b.t.Helper()
	c := b.Client()
	for _, row := range rows {
		args := row.Args()
		b.relay(ctx, c, args[0].(string), args[1].([]byte), args[2].(string))
	}
}

// RelayQuery is like Relay, for the result of TakeOutboxSQL. That query may run in a transaction
// which the test rolls back, and it also returns the rows of triggers.
func (b *Balancer) RelayQuery(ctx context.Context, rows Rows) {
	b.t.Helper()
	c := b.Client()
	for rows.Next() {
		var function, options string
		var payload []byte
		if err := rows.Scan(&function, &payload, &options); err != nil {
			b.t.Fatalf("read the outbox: %v", err)
		}
		b.relay(ctx, c, function, payload, options)
	}
	if err := rows.Err(); err != nil {
		b.t.Fatalf("read the outbox: %v", err)
	}
}

func (b *Balancer) relay(ctx context.Context, c *client.Client, function string, payload []byte, options string) {
	b.t.Helper()
	var row struct {
		TaskID   string  `json:"task_id"`
		Signal   *string `json:"signal"`
		SignalID string  `json:"signal_id"`
	}
	if json.Unmarshal([]byte(options), &row) == nil && row.Signal != nil {
		if _, err := c.Send(ctx, row.TaskID, client.Signal{Name: *row.Signal, ID: row.SignalID, Value: payload}); err != nil {
			b.t.Fatalf("relay the signal %q: %v", *row.Signal, err)
		}
		return
	}
	t, response := &pb.EnqueueTask{}, &pb.EnqueueResponse{}
	err := protojson.Unmarshal([]byte(options), t)
	if err == nil {
		t.Function, t.Payload, t.Age = function, payload, durationpb.New(0)
		err = c.Invoke(ctx, pb.TaskService_Enqueue_FullMethodName, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{t}}, response)
	}
	if err != nil {
		b.t.Fatalf("relay a task of %s: %v", function, err)
	}
	warn.Of(c).Enqueued(function, response.GetResults()[0])
	// Like the real relay, it drops a duplicate under keep-first.
	if e := response.GetResults()[0].GetError(); e != nil && e.GetReason() != string(reason.KeyInUse) {
		b.t.Fatalf("relay a task of %s: %s: %s", function, e.GetReason(), e.GetMessage())
	}
}
