// Package membroker stands for RabbitMQ between linked balancers, in simulated time.
package membroker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"reparto/internal/engine/link"
	"reparto/internal/test/testkit/memnet"
)

var errBroker = errors.New("simulated failure of the broker")

// Broker passes messages between its endpoints. The zero value works.
type Broker struct {
	mu        sync.Mutex // guards what follows, and the fields of the endpoints
	endpoints []*Endpoint
	outages   int
}

// Endpoint implements link.Connection.
type Endpoint struct {
	broker  *Broker
	frozen  *memnet.Gate
	dead    func() bool
	address string
	events  []link.Event
	arrived chan struct{}
	closed  bool
}

// Connect returns the endpoint of a balancer. While frozen is shut, what it sends is lost and what
// it receives waits. While dead returns true, both are lost.
func (b *Broker) Connect(frozen *memnet.Gate, dead func() bool) *Endpoint {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := &Endpoint{broker: b, frozen: frozen, dead: dead, address: fmt.Sprintf("peer-%d", len(b.endpoints)), arrived: make(chan struct{}, 1)}
	b.endpoints = append(b.endpoints, e)
	if b.outages == 0 {
		e.deliver(link.Event{Up: true})
	}
	return e
}

// Fail ends all connections, and loses the messages on their way.
func (b *Broker) Fail() (mend func()) {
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

func (e *Endpoint) deliver(event link.Event) {
	if e.closed || e.dead() {
		return
	}
	e.events = append(e.events, event)
	select {
	case e.arrived <- struct{}{}:
	default:
	}
}

func (e *Endpoint) Self() string { return e.address }

func (e *Endpoint) Err() error {
	e.broker.mu.Lock()
	defer e.broker.mu.Unlock()
	if e.broker.outages > 0 {
		return errBroker
	}
	return nil
}

func (e *Endpoint) Send(to string, body []byte) error {
	if err := e.Err(); err != nil || e.dead() || e.frozen.IsShut() {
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

func (e *Endpoint) Receive(ctx context.Context) (link.Event, error) {
	for e.frozen.Pass(ctx.Done()) && ctx.Err() == nil {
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

func (e *Endpoint) Close() {
	e.broker.mu.Lock()
	defer e.broker.mu.Unlock()
	e.closed, e.events = true, nil
}
