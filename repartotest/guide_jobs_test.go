package repartotest_test

import (
	"context"
	"errors"
	"log"
	"testing"
	"time"

	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

// This file has the jobs of docs/guides/river.md.

func writeInvoice(context.Context, int) error { return nil }
func purgeCarts(context.Context) error        { return nil }

type Mail struct{ To, Text string }

var SendMail = typed.DefineJob[Mail]("mail.send", typed.Options{MaxAttempts: 10})

func sendMail(ctx context.Context, t worker.Task, m Mail) error {
	if m.To == "" {
		return worker.Fatal(errors.New("no address")) // any other error is retried
	}
	log.Println("mail to", m.To)
	return nil
}

var (
	Invoice = typed.DefineJob[int]("invoice", typed.Options{MaxAttempts: 10}).Unique()
	Purge   = typed.DefineJob[typed.None]("purge")
)

func invoice(ctx context.Context, t worker.Task, order int) error { return writeInvoice(ctx, order) }

func purge(ctx context.Context, t worker.Task, _ typed.None) error { return purgeCarts(ctx) }

func ordered(ctx context.Context, c *typed.Client, tx typed.Tx, order int) error {
	_, err := Invoice.EnqueueTx(ctx, c, tx, order)
	return err
}

func serve(ctx context.Context, c *typed.Client) error {
	if err := Purge.Schedule(ctx, c, typed.None{}, typed.Schedule{Every: time.Hour}); err != nil {
		return err
	}
	handlers := worker.Merge(Invoice.Handlers(invoice), Purge.Handlers(purge))
	return worker.Serve(ctx, "", handlers, worker.Options{Slots: 16, DrainTimeout: 30 * time.Second})
}

func TestGuide_ServiceFromRiver_RunsBothJobs(t *testing.T) {
	b := repartotest.Start(t)
	t.Setenv("REPARTO_BALANCER", b.Address())
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	c, tx, served := b.Client(), b.Begin(), make(chan error, 1)
	err := errors.Join(ordered(ctx, c, tx, 7), tx.Commit(ctx))
	id, duplicateErr := Invoice.Enqueue(ctx, c, 7)
	go func() { served <- serve(ctx, c) }()
	err = errors.Join(err, duplicateErr, b.Finish(ctx, id), b.Finish(ctx, b.Trigger(ctx, "purge")))
	invoices := repartotest.Enqueued(ctx, b, Invoice)
	stop()
	if err := errors.Join(err, <-served); err != nil || len(invoices) != 1 {
		t.Errorf("got %v, %v", invoices, err)
	}
}
