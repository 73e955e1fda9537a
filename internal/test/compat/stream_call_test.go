//go:build unix

package compat

import (
	"errors"
	"testing"

	"reparto/client"
)

func TestStream_OlderBalancer_IsFeatureMissing(t *testing.T) {
	t.Parallel()
	b := released(t, lastWithoutStreams).startBalancer(t, anyPort)
	c := client.New(b.conn)
	defer c.Close()
	_, err := c.Stream(t.Context(), client.Task{Function: "f", Idempotent: true}).Result()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != "FEATURE_MISSING" {
		t.Errorf("got %v; want FEATURE_MISSING", err)
	}
}

// lastWithoutStreams is the release 0.10.0.
const lastWithoutStreams = "1a9d0422"
