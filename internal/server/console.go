package server

import (
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"reparto/internal/border/console"
	"reparto/internal/border/httpport"
	"reparto/internal/engine/dispatch"
)

// newConsole returns the console, which makes its calls within this process.
func (s *Server) newConsole() *console.Console {
	o := console.Options{
		Balancer: s.Addr().String(), Log: s.o.Log, TraceURL: s.o.HTTP.TraceURL, Sample: s.sample, Slots: s.dispatch.Slots,
		CommandFlags: s.commandFlags,
		TextPorts:    s.o.servesText(),
		Connect: func(r *http.Request, token string) grpc.ClientConnInterface {
			caller := httpport.CallerOf(r)
			if token != "" {
				caller.Header = http.Header{"Authorization": {"Bearer " + token}}
			}
			return s.http.As(caller)
		},
	}
	if s.o.portless() {
		o.Balancer = ""
	}
	if s.cluster != nil {
		o.Others, o.Sessions = s.cluster.Mail(), s.dispatch
	}
	return console.New(o)
}

// maxCharted is how many functions have charts. Each takes up to 30 KB.
const maxCharted = 1000

// sample returns the present numbers for the console's charts.
func (s *Server) sample() console.Sample {
	functions := s.dispatch.Functions("", maxCharted)
	sample := console.Sample{Functions: make([]console.Reading, len(functions)), Partial: len(functions) == maxCharted}
	all := &sample.All
	for i, f := range functions {
		sample.Functions[i] = console.Reading{Function: f.Name, Queued: f.Queued, Running: f.Running, Wait: f.Dispatch.P99, Run: f.Run.P99}
		addTotals(&sample.Functions[i], &dispatch.Measure{Totals: f.Totals})
		all.Wait, all.Run = max(all.Wait, f.Dispatch.P99), max(all.Run, f.Run.P99)
	}
	for _, m := range s.dispatch.Measures().Functions { // these include functions that are gone
		addTotals(all, &m)
		all.Queued += m.Queued
		all.Running += m.Running
		i, found := slices.BinarySearchFunc(sample.Functions, m.Function, func(r console.Reading, name string) int { return strings.Compare(r.Function, name) })
		if m.Function == "" || sample.Partial && i == len(sample.Functions) {
			continue
		}
		if !found {
			sample.Functions = slices.Insert(sample.Functions, i, console.Reading{Function: m.Function})
		}
		r := &sample.Functions[i]
		r.Submitted, r.Finished, r.Failed, r.Expired, r.Retried = 0, 0, 0, 0, 0
		r.RevivedFailed, r.RevivedExpired, r.Calls = 0, 0, console.CallCounts{}
		addTotals(r, &m)
	}
	return sample
}

func addTotals(r *console.Reading, m *dispatch.Measure) {
	t := &m.Totals
	r.Submitted += t.Submitted
	r.Finished += t.Succeeded + t.Failed + t.Cancelled + t.Expired
	failed, expired := t.Unhandled()
	r.Failed += failed
	r.Expired += expired
	r.Retried += t.Retried
	r.Calls.Failed += t.FailedCalls
	r.Calls.Expired += t.ExpiredCalls
	r.Calls.Refused += t.Calls[dispatch.CallRefused]
	r.Calls.WithError += t.Calls[dispatch.CallRejected] + t.Calls[dispatch.CallFailed] +
		t.Calls[dispatch.CallTimedOut] + t.Calls[dispatch.CallNotStarted]
	r.RevivedFailed += t.RevivedFailed
	r.RevivedExpired += t.RevivedExpired
}
