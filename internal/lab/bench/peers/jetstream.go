package main

import (
	"context"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// jetStream is NATS JetStream with file storage and a work queue. Messages are
// published asynchronously, which is its fastest mode.
type jetStream struct {
	js     jetstream.JetStream
	stream jetstream.Stream
}

var syncingJetStream = natsServer(`jetstream { store_dir: "data", sync_interval: always }`)

func openJetStream(ctx context.Context, s *stage, _ library) (jobClient, error) {
	conn, err := nats.Connect(s.addresses[0])
	if err != nil {
		return nil, err
	}
	s.onEnd(conn.Close)
	j := &jetStream{}
	if j.js, err = jetstream.New(conn, jetstream.WithPublishAsyncMaxPending(4096)); err != nil {
		return nil, err
	}
	j.stream, err = j.js.CreateStream(ctx, jetstream.StreamConfig{
		Name: "TASKS", Subjects: []string{"tasks"}, Storage: jetstream.FileStorage, Retention: jetstream.WorkQueuePolicy,
	})
	if err != nil {
		return nil, err
	}
	_, err = j.stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "workers", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 65536})
	return j, err
}

func (j *jetStream) enqueue(ctx context.Context, l jobLoad) error {
	n, inFlight, payload := l.Calls, l.InFlight, l.payloads()
	pending := make([]jetstream.PubAckFuture, inFlight)
	take := func(f jetstream.PubAckFuture) error {
		if f == nil {
			return nil
		}
		select {
		case <-f.Ok():
			return nil
		case err := <-f.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for i := range n {
		if err := take(pending[i%inFlight]); err != nil {
			return err
		}
		f, err := j.js.PublishAsync("tasks", payload())
		if err != nil {
			return err
		}
		pending[i%inFlight] = f
	}
	for i := range pending {
		if err := take(pending[(n+i)%inFlight]); err != nil {
			return err
		}
	}
	return nil
}

func (j *jetStream) enqueueAlone(ctx context.Context, l loneLoad) ([]timedCall, error) {
	return l.timeEach(ctx, func(payload []byte) error {
		_, err := j.js.Publish(ctx, "tasks", payload)
		return err
	})
}

// finished relies on the work queue being empty once all messages are acknowledged.
func (j *jetStream) finished(ctx context.Context, _ int) (bool, error) {
	info, err := j.stream.Info(ctx)
	return err == nil && info.State.Msgs == 0, err
}

func workJetStream(ctx context.Context, c config, ready func()) error {
	conn, err := nats.Connect(c.Address)
	if err != nil {
		return err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	consumer, err := js.Consumer(ctx, "TASKS", "workers")
	if err != nil {
		return err
	}
	handle := func(m jetstream.Msg) {
		c.starts.add()
		_ = m.Ack()
	}
	if _, err := consumer.Consume(handle, jetstream.PullMaxMessages(2048)); err != nil {
		return err
	}
	ready()
	<-ctx.Done()
	return nil
}
