package main

import (
	"context"

	"reparto/client"
	"reparto/client/admin"
)

// repartoJobs has a client for each balancer. The callers are spread over them.
type repartoJobs []*client.Client

func openReparto(_ context.Context, s *stage, _ library) (jobClient, error) {
	var r repartoJobs
	for _, address := range s.addresses {
		c, err := client.Dial(address)
		if err != nil {
			return nil, err
		}
		s.onEnd(func() { _ = c.Close() })
		r = append(r, c)
	}
	return r, nil
}

func (r repartoJobs) enqueue(ctx context.Context, l jobLoad) error {
	payload := l.payloads()
	return l.each(func(caller int) error {
		c := r[caller%len(r)]
		if l.Batch == 1 {
			_, err := c.Enqueue(ctx, client.DurableTask{Function: function, Payload: payload()})
			return err
		}
		tasks := make([]client.DurableTask, l.Batch)
		for i := range tasks {
			tasks[i] = client.DurableTask{Function: function, Payload: payload()}
		}
		for _, e := range c.EnqueueAll(ctx, tasks) {
			if e.Err != nil {
				return e.Err
			}
		}
		return nil
	})
}

func (r repartoJobs) enqueueAlone(ctx context.Context, l loneLoad) ([]timedCall, error) {
	return l.timeEach(ctx, func(payload []byte) error {
		_, err := r[0].Enqueue(ctx, client.DurableTask{Function: function, Payload: payload})
		return err
	})
}

func (r repartoJobs) finished(ctx context.Context, total int) (bool, error) {
	for _, c := range r {
		for f, err := range admin.New(c).Functions(ctx) {
			if err != nil {
				return false, err
			}
			total -= int(f.Succeeded)
		}
	}
	if total > 0 {
		return false, nil
	}
	// A balancer counts an outcome before it is stored. It writes in order, so wait for a later write.
	for _, c := range r {
		if _, err := c.Enqueue(ctx, client.DurableTask{Function: "barrier"}); err != nil {
			return false, err
		}
	}
	return true, nil
}
