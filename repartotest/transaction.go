package repartotest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"reparto/client"
)

// Tx stands for a transaction and the outbox's relay, for EnqueueTx in a test without a database. With a database,
// use RelayQuery. A Tx is not safe for concurrent use.
type Tx struct {
	balancer *Balancer
	rows     [][]any
	done     bool
}

// Begin returns an empty transaction.
func (b *Balancer) Begin() *Tx { return &Tx{balancer: b} }

// ExecContext accepts client.OutboxSQL with the arguments of a client.Row, and refuses any other statement.
func (tx *Tx) ExecContext(_ context.Context, query string, args ...any) (sql.Result, error) {
	if tx.done {
		return nil, sql.ErrTxDone
	}
	if query != client.OutboxSQL || len(args) != 3 {
		return nil, fmt.Errorf("repartotest: can't execute %q: pass client.OutboxSQL and a row's arguments", query)
	}
	tx.rows = append(tx.rows, args)
	return driver.RowsAffected(1), nil
}

// Commit returns once the balancer has the transaction's tasks and signals. If one is refused, it ends the test.
func (tx *Tx) Commit(ctx context.Context) error {
	tx.balancer.t.Helper()
	if tx.done {
		return sql.ErrTxDone
	}
	tx.done = true
	c := tx.balancer.Client()
	for _, args := range tx.rows {
		tx.balancer.relay(ctx, c, args[0].(string), args[1].([]byte), args[2].(string))
	}
	return nil
}

// Rollback discards the transaction.
func (tx *Tx) Rollback(context.Context) error {
	if tx.done {
		return sql.ErrTxDone
	}
	tx.done = true
	return nil
}
