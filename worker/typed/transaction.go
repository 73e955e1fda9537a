package typed

import (
	"context"
	"fmt"
	"reflect"

	"reparto/client"
)

// Tx is a transaction in your own PostgreSQL: a pgx.Tx, a *sql.Tx, or a type that embeds one. The two have no method
// in common, so EnqueueTx checks the type. It refuses a pool, whose statement would not be part of your transaction.
type Tx any

// EnqueueTx enqueues a task that exists if tx commits, and only then. It needs the outbox and its relay
// (docs/guides/outbox.md), and works while no balancer runs. c supplies the middleware.
//
// The balancer knows the ID a moment after the commit; see client.Client.WaitForArrival. It never knows that of a
// duplicate of a unique job.
func (j Job[In]) EnqueueTx(ctx context.Context, c *Client, tx Tx, in In, options ...Options) (id string, err error) {
	t, err := j.prepare(ctx, c, in, options)
	if err != nil {
		return "", err
	}
	if err := j.unique.ensureIfReachable(ctx, c); err != nil {
		return "", err
	}
	return insert(ctx, tx, t)
}

// EnqueueTx is Enqueue inside a transaction, like Job.EnqueueTx.
func (f Function[In, Out]) EnqueueTx(ctx context.Context, c *Client, tx Tx, in In, t Options) (id string, err error) {
	if t, err = f.prepare(ctx, c, in, t); err != nil {
		return "", err
	}
	return insert(ctx, tx, t)
}

func insert(ctx context.Context, tx Tx, t Options) (id string, err error) {
	exec, ok := execOf(tx)
	if !ok {
		return "", fmt.Errorf("enqueue %s: this %T is no transaction: pass a pgx.Tx or a *sql.Tx", t.Function, tx)
	}
	row, err := client.OutboxRow(ctx, t)
	if err != nil {
		return "", err
	}
	args := []reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(client.OutboxSQL), reflect.ValueOf(row.Args())}
	if err, failed := exec.CallSlice(args)[1].Interface().(error); failed {
		return "", fmt.Errorf("enqueue %s in the outbox, which \"reparto-outbox install\" creates: %w", t.Function, err)
	}
	return row.ID, nil
}

// execOf returns the method that executes a statement. An interface would have to name pgx's result, and so link
// that driver into every program.
func execOf(tx Tx) (exec reflect.Value, ok bool) {
	v := reflect.ValueOf(tx)
	if tx == nil || v.Kind() == reflect.Pointer && v.IsNil() || !v.MethodByName("Commit").IsValid() {
		return exec, false
	}
	if exec = v.MethodByName("ExecContext"); !exec.IsValid() {
		exec = v.MethodByName("Exec")
	}
	if !exec.IsValid() || exec.Type().NumOut() != 2 {
		return exec, false
	}
	in := []reflect.Type{reflect.TypeFor[context.Context](), reflect.TypeFor[string](), reflect.TypeFor[[]any]()}
	out := []reflect.Type{exec.Type().Out(0), reflect.TypeFor[error]()}
	return exec, exec.Type() == reflect.FuncOf(in, out, true)
}
