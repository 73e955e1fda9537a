package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// restarting is a connection to a balancer that drains for a time, and then never returns.
type restarting struct{ drainsUntil time.Time }

func (r restarting) refusal() error {
	if time.Now().Before(r.drainsUntil) {
		return draining()
	}
	return status.Error(codes.Unavailable, "connection refused")
}

func (r restarting) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return r.refusal()
}

func (r restarting) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, r.refusal()
}

func TestConnectTimeout_BalancerDrains_CoversItsRestart(t *testing.T) {
	calls := map[string]func(context.Context, *Client) error{
		"Submit": func(ctx context.Context, c *Client) error {
			ended := make(chan error, 1) // Submit would use a channel from outside the bubble
			c.SubmitFunc(ctx, Task{Function: "f"}, func(_ Outcome, err error) { ended <- err })
			return <-ended
		},
		"Explain": func(ctx context.Context, c *Client) error { _, err := c.Explain(ctx, "t"); return err },
	}
	for name, c := range map[string]struct {
		options     []Option
		drain, want time.Duration
	}{
		"no balancer":     {nil, 0, 20 * time.Second},
		"a drain":         {nil, 10 * time.Second, time.Minute},
		"an endless one":  {nil, time.Hour, time.Minute},
		"a chosen limit":  {[]Option{WithConnectTimeout(5 * time.Second)}, time.Hour, 5 * time.Second},
		"both are chosen": {[]Option{WithConnectTimeout(5 * time.Second), WithRestartTimeout(30 * time.Second)}, time.Hour, 30 * time.Second},
	} {
		for call, do := range calls {
			t.Run(name+"/"+call, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					began := time.Now()
					client := New(restarting{began.Add(c.drain)}, c.options...)
					defer client.Close()
					_ = wantError(t, do(t.Context(), client), "NO_CONNECTION")
					if took := time.Since(began); took < c.want || took > c.want+2*time.Second {
						t.Errorf("it gave up after %v, want %v", took, c.want)
					}
				})
			})
		}
	}
}
