package rabbit

import (
	"fmt"

	"reparto/internal/engine/link"
)

// Broker lets a balancer use RabbitMQ without importing this package.
type Broker struct{}

// Check returns the first flag of the balancer that RabbitMQ can't work with.
func (Broker) Check(o link.BrokerOptions) error {
	if err := Check(o.URL); err != nil {
		return fmt.Errorf("--link: %w", err)
	}
	if n := len(o.Cluster); n > MaxCluster {
		return fmt.Errorf("--cluster has %d bytes: with --link, give at most %d", n, MaxCluster)
	}
	if o.MaxPayload > MaxPayload {
		return fmt.Errorf("--max-payload is %d: with --link, give at most %d, "+
			"since RabbitMQ accepts no larger messages", o.MaxPayload, MaxPayload)
	}
	return nil
}

// Open connects in the background.
func (Broker) Open(o link.BrokerOptions) (link.Connection, error) {
	t, err := Open(o.URL, Options{Cluster: o.Cluster, Node: o.Node, Log: o.Log})
	if err != nil {
		return nil, err
	}
	return t, nil
}
