//go:build unix

package compat

import (
	"bytes"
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

func TestStream_ReleasedWorker_SendsManyWindowsOfPieces(t *testing.T) {
	t.Parallel()
	b := today(t).startBalancer(t, anyPort)
	released(t, lastWithoutStreams).start(t, "worker", "--balancer", b.address, "--exec-emit", "--exec", "f=seq 300000")
	c := client.New(b.conn)
	defer c.Close()
	answer := c.Stream(t.Context(), client.Task{Function: "f"})
	var pieces []byte
	for piece, err := range answer.Pieces() {
		if err != nil {
			t.Fatal(err)
		}
		pieces = append(pieces, piece...)
	}
	if out, err := answer.Result(); err != nil || len(pieces) < 1<<20 || !bytes.Equal(pieces, out.Result) {
		t.Errorf("got %d bytes of pieces, and a result of %d: %v", len(pieces), len(out.Result), err)
	}
}

// lastWithoutStreams is the release 0.10.0.
const lastWithoutStreams = "1a9d0422"
