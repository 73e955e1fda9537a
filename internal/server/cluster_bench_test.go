package server

import (
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// BenchmarkSubmitInCluster measures how a shared store, and a link that hands nothing over,
// change the rate of Submit with 1,024 in flight. "same/alone" compares two equal balancers,
// and so shows the error of the measurement.
func BenchmarkSubmitInCluster(b *testing.B) {
	link := Link{URL: servers.SharedRabbitMQ(b).URL("")}
	linkBalancer(b, "peer", link)
	names := []string{"alone", "same", "postgres", "link"}
	var loads []func(time.Duration) float64
	for i, o := range []Options{{}, {}, {Store: servers.SharedPostgres(b).Database(b)}, {Link: link}} {
		s := namedBalancer(b, names[i], o)
		s.work(worker.Handlers{"f": quick}, 2048)
		loads = append(loads, closedLoop(1024, func() error {
			_, err := s.Submit(b.Context(), client.Task{Function: "f", Payload: []byte("123456789")})
			if err != nil {
				b.Error(err)
			}
			return err
		}))
	}
	rates, ratios := make([]float64, len(loads)), make([][]float64, len(loads))
	for round := 0; b.Loop(); round++ {
		for k := range loads {
			i := (k + round) % len(loads) // each is first in turn
			rates[i] = loads[i](250 * time.Millisecond)
		}
		for i, rate := range rates {
			ratios[i] = append(ratios[i], rate/rates[0])
		}
	}
	b.ReportMetric(0, "ns/op")
	for i := 1; i < len(names); i++ {
		b.ReportMetric(median(ratios[i]), names[i]+"/alone")
	}
}
