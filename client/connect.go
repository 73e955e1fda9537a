package client

import (
	"fmt"
	"slices"

	"reparto/internal/wire/dial"
)

// Connect is Dial, but an empty address stands for the variables of the command line: REPARTO_BALANCER (default:
// localhost:9090), REPARTO_TOKEN or REPARTO_TOKEN_FILE, REPARTO_TLS, REPARTO_TLS_CA, REPARTO_TLS_CERT,
// REPARTO_TLS_KEY, REPARTO_TLS_SERVER_NAME and REPARTO_INSECURE. Options override them. With an address, no variable
// applies.
func Connect(address string, opts ...Option) (*Client, error) {
	e, err := dial.Find(address)
	if err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	token := func(o *options) {
		if o.token == "" {
			o.dial = append(o.dial, dial.Own(e.Token)...)
		}
	}
	return Dial(e.Target, slices.Concat([]Option{WithTransportCredentials(e.Credentials)}, opts, []Option{token})...)
}
