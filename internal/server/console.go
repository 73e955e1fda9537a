package server

import (
	"net/http"

	"google.golang.org/grpc"

	"reparto/internal/border/console"
	"reparto/internal/border/httpport"
)

// newConsole returns the console, which makes its calls within this process.
func (s *Server) newConsole() *console.Console {
	o := console.Options{
		Balancer: s.Addr().String(), Log: s.o.Log, TraceURL: s.o.HTTP.TraceURL, Sample: s.sample, Slots: s.dispatch.Slots,
		Connect: func(r *http.Request, token string) grpc.ClientConnInterface {
			caller := httpport.CallerOf(r)
			if token != "" {
				caller.Header = http.Header{"Authorization": {"Bearer " + token}}
			}
			return s.http.As(caller)
		},
	}
	if s.cluster != nil {
		o.Others, o.Sessions = s.cluster, s.dispatch
	}
	return console.New(o)
}

// maxCharted is how many functions have charts. Each takes 9 KB.
const maxCharted = 1000

// sample returns the present numbers for the console's charts.
func (s *Server) sample() console.Sample {
	functions := s.dispatch.Functions("", maxCharted)
	sample := console.Sample{Functions: make([]console.Reading, len(functions)), Partial: len(functions) == maxCharted}
	all := &sample.All
	for i, f := range functions {
		t := f.Totals
		sample.Functions[i] = console.Reading{
			Function: f.Name, Submitted: t.Submitted, Finished: t.Succeeded + t.Failed + t.Cancelled + t.Expired, Failed: t.Failed,
			Queued: f.Queued, Running: f.Running, Workers: f.Workers, Wait: f.Dispatch.P99, Run: f.Run.P99,
		}
		all.Wait, all.Run = max(all.Wait, f.Dispatch.P99), max(all.Run, f.Run.P99)
	}
	for _, m := range s.dispatch.Measures().Functions { // these include functions that are gone
		t := m.Totals
		all.Submitted += t.Submitted
		all.Finished += t.Succeeded + t.Failed + t.Cancelled + t.Expired
		all.Failed += t.Failed
		all.Queued += m.Queued
		all.Running += m.Running
	}
	return sample
}
