package rabbit

import (
	"testing"

	"reparto/internal/test/testkit/servers"
)

// BenchmarkTransport measures how long a message and its answer take.
func BenchmarkTransport(b *testing.B) {
	url := servers.SharedRabbitMQ(b).URL("")
	var ends [2]*Transport
	for i := range ends {
		x, err := Open(url, Options{Cluster: b.Name()})
		if err != nil {
			b.Fatal(err)
		}
		defer x.Close()
		if _, err := x.Receive(b.Context()); err != nil { // that it works
			b.Fatal(err)
		}
		ends[i] = x
	}
	body := make([]byte, 100)
	for b.Loop() {
		for i := range ends {
			if err := ends[i].Send(ends[1-i].Self(), body); err != nil {
				b.Fatal(err)
			}
			if _, err := ends[1-i].Receive(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
	}
}
