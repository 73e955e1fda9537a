package fields

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// backend records the tasks that are submitted.
type backend struct {
	*dispatch.Dispatcher
	submitted chan task.Task
}

func (b *backend) Submit(w dispatch.Waiter, batch []dispatch.Submission) {
	for i := range batch {
		b.submitted <- batch[i].Task
	}
	b.Dispatcher.Submit(w, batch)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T) (*backend, *client.Client) {
	d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
	check(t, err)
	b := &backend{d, make(chan task.Task, 8)}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	check(t, err)
	server := grpcport.NewServer(api.New(b, api.Options{}), grpcport.Options{})
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	c, err := client.Dial(listener.Addr().String())
	check(t, err)
	t.Cleanup(func() {
		_ = c.Close()
		d.Close()
		server.Close()
		serving.Wait()
	})
	return b, c
}

func report(t *testing.T, where string, lines []string) {
	t.Helper()
	for _, line := range lines {
		t.Errorf("%s: %s", where, line)
	}
}

func TestSubmit_EveryField_ReachesTheDispatcher(t *testing.T) {
	var sent client.Task
	testkit.Fill(t, &sent)
	sent.Priority = 2
	for name, submit := range map[string]func(context.Context, *client.Client) error{
		"stream": func(ctx context.Context, c *client.Client) error {
			_, err := c.Submit(ctx, sent)
			return err
		},
		"unary": func(ctx context.Context, c *client.Client) error {
			large := sent
			large.Payload = nil
			_, err := c.SubmitLarge(ctx, large, strings.NewReader(string(sent.Payload)))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, c := start(t)
			before := time.Now()
			err := submit(t.Context(), c) // FailFast ends it
			if len(b.submitted) == 0 {
				t.Fatal(err)
			}
			got := <-b.submitted
			// Linger stays in the border, and Idempotent in the SDK.
			report(t, "in the dispatcher", testkit.Dropped(got, sent, map[string]string{"Timeout": "", "Linger": "", "Idempotent": ""}))
			if from := got.Deadline.Add(-sent.Timeout); from.After(time.Now()) || from.Before(before) {
				t.Errorf("the deadline is %v after the call, want %v", got.Deadline.Sub(before), sent.Timeout)
			}
		})
	}
}

func TestEnqueue_EveryField_IsStoredAndReported(t *testing.T) {
	b, c := start(t)
	var sent client.DurableTask
	testkit.Fill(t, &sent, "Delay", "ExpireAt", "After") // they exclude RunAt, TTL and a payload
	sent.Priority, sent.Backoff.Jitter, sent.RunAt = 2, 0.5, time.Now().Add(time.Hour)
	_, err := c.Enqueue(t.Context(), sent)
	check(t, err)

	stored, err := b.Task(t.Context(), sent.ID)
	check(t, err)
	report(t, "in the dispatcher", testkit.Dropped(stored, sent, map[string]string{
		"RunAt": "Durable.RunAt", "Backoff": "Durable.Backoff", "TTL": "Durable.TTL", "Retention": "Durable.Retention", "FailedRetention": "Durable.FailedRetention",
		"OnFinish": "Durable.OnFinish", "Manual": "Durable.Manual", "After": "", "Delay": "", "ExpireAt": "",
		"Unique": "Durable.Unique", "UniqueUntilStart": "Durable.UniqueUntilStart",
	}))

	info, err := c.Get(t.Context(), sent.ID, client.WithPayload())
	check(t, err)
	report(t, "in Get", testkit.Dropped(info, sent, map[string]string{
		"Delay": "", "ExpireAt": "", "TTL": "", "Backoff": "", "AttemptTimeout": "", "Retention": "", "FailedRetention": "", // Get does not report these
	}))
}

func TestEnqueue_EachOptionOfAfter_IsStoredAndReported(t *testing.T) {
	_, c := start(t)
	first, err := c.Enqueue(t.Context(), client.DurableTask{Function: "f"})
	check(t, err)
	var all client.After
	testkit.Fill(t, &all, "Pipe") // it excludes the others
	for _, sent := range []client.After{all, {Pipe: true}} {
		sent.IDs = []string{first}
		id, err := c.Enqueue(t.Context(), client.DurableTask{Function: "f", After: sent})
		check(t, err)
		info, err := c.Get(t.Context(), id)
		check(t, err)
		report(t, "in Get", testkit.Differences(info.After, sent))
	}
}

func TestEnqueue_DelayAndExpireAt_BecomeTimes(t *testing.T) {
	_, c := start(t)
	sent := client.DurableTask{Function: "f", Delay: time.Hour, ExpireAt: time.Now().Add(2 * time.Hour)}
	id, err := c.Enqueue(t.Context(), sent)
	check(t, err)
	info, err := c.Get(t.Context(), id)
	check(t, err)
	if info.RunAt.Sub(info.Enqueued).Round(time.Hour) != sent.Delay || !info.ExpireAt.Equal(sent.ExpireAt) {
		t.Errorf("enqueued at %v to run from %v to %v; sent %+v", info.Enqueued, info.RunAt, info.ExpireAt, sent)
	}
}
