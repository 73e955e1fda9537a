package typed

import "reparto/client"

// Client sends tasks. A program needs one, for any number of goroutines.
type Client = client.Client

// Connect is client.Connect: it returns a Client for an address or, if that is empty, for REPARTO_BALANCER and the
// variables for tokens and TLS. It does not block. Close the Client.
func Connect(address string, opts ...client.Option) (*Client, error) {
	return client.Connect(address, opts...)
}
