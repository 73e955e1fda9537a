package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"reparto/internal/engine/link"
)

var errBroker = errors.New("simulated failure of the broker")

// broker stands for RabbitMQ. Its mutex also guards the fields of its endpoints.
type broker struct {
	mu        sync.Mutex
	endpoints []*endpoint
	outages   int
}

// endpoint implements server.LinkTransport.
type endpoint struct {
	broker  *broker
	life    *life
	address string
	events  []link.Event
	arrived chan struct{}
	closed  bool
}

func (b *broker) connect(l *life) *endpoint {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := &endpoint{broker: b, life: l, address: fmt.Sprintf("peer-%d", len(b.endpoints)), arrived: make(chan struct{}, 1)}
	b.endpoints = append(b.endpoints, e)
	if b.outages == 0 {
		e.deliver(link.Event{Up: true})
	}
	return e
}

// fail ends all connections, and loses the messages on their way.
func (b *broker) fail() (mend func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outages++; b.outages == 1 {
		for _, e := range b.endpoints {
			e.events = nil
			e.deliver(link.Event{Down: true})
		}
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.outages--; b.outages == 0 {
			for _, e := range b.endpoints {
				e.deliver(link.Event{Up: true})
			}
		}
	}
}

func (e *endpoint) deliver(event link.Event) {
	if e.closed || e.life.isDead() {
		return
	}
	e.events = append(e.events, event)
	select {
	case e.arrived <- struct{}{}:
	default:
	}
}

func (e *endpoint) Self() string { return e.address }

func (e *endpoint) Err() error {
	e.broker.mu.Lock()
	defer e.broker.mu.Unlock()
	if e.broker.outages > 0 {
		return errBroker
	}
	return nil
}

func (e *endpoint) Send(to string, body []byte) error {
	if err := e.Err(); err != nil || e.life.isDead() || e.life.frozen.IsShut() {
		return err
	}
	e.broker.mu.Lock()
	defer e.broker.mu.Unlock()
	for _, other := range e.broker.endpoints {
		if to == "" || to == other.address {
			other.deliver(link.Event{From: e.address, Body: bytes.Clone(body)})
		}
	}
	return nil
}

func (e *endpoint) Receive(ctx context.Context) (link.Event, error) {
	for e.life.frozen.Pass(ctx.Done()) && ctx.Err() == nil {
		e.broker.mu.Lock()
		if len(e.events) > 0 {
			event := e.events[0]
			e.events = e.events[1:]
			e.broker.mu.Unlock()
			return event, nil
		}
		e.broker.mu.Unlock()
		select {
		case <-e.arrived:
		case <-ctx.Done():
		}
	}
	return link.Event{}, ctx.Err()
}

func (e *endpoint) Close() {
	e.broker.mu.Lock()
	defer e.broker.mu.Unlock()
	e.closed, e.events = true, nil
}
