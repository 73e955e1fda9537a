package main

import (
	"context"
	"encoding/json"
)

// script is a client in another language; see drivers/jobs.*. It reads a line of JSON for each
// method of jobClient, a load or a total, and replies with an "answer".
type script struct{ *process }

func openScript(_ context.Context, s *stage, l library) (jobClient, error) {
	p, err := s.play(l.driver, config{Role: "client", Kind: l.kind, Address: s.addresses[0]})
	return script{p}, err
}

func (s script) ask(question, answer any) error {
	if err := json.NewEncoder(s.in).Encode(question); err != nil {
		return err
	}
	return s.expect("answer", answer)
}

func (s script) enqueue(_ context.Context, l jobLoad) error { return s.ask(l, nil) }

func (s script) enqueueAlone(_ context.Context, l loneLoad) (calls []timedCall, err error) {
	err = s.ask(l, &calls)
	return calls, err
}

func (s script) finished(_ context.Context, total int) (done bool, err error) {
	err = s.ask(total, &done)
	return done, err
}

// repartoScript enqueues with a script, and counts with the Go SDK, which has the calls for that.
type repartoScript struct {
	jobClient
	counter jobClient
}

func openRepartoScript(ctx context.Context, s *stage, l library) (jobClient, error) {
	counter, err := openReparto(ctx, s, l)
	if err != nil {
		return nil, err
	}
	c, err := openScript(ctx, s, l)
	return repartoScript{c, counter}, err
}

func (r repartoScript) finished(ctx context.Context, total int) (bool, error) {
	return r.counter.finished(ctx, total)
}
