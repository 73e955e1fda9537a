package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"
)

// roleVariable makes this program run as a worker or client instead of measuring. It
// holds a config as JSON.
const roleVariable = "REPARTO_PEERS_ROLE"

// config is the configuration of a process in any role.
type config struct {
	Role    string
	Kind    string // of client or worker
	Address string // of the broker
	Size    int    // of a payload, in bytes

	// For a client of calls.
	InFlight       int
	Warmup, Window time.Duration

	Workers int   // in a worker process
	Slots   int   // of a worker of Reparto or River in Go; 0: Reparto's default
	Fault   fault // of one worker of a pool
	Retries bool  // the workers of a pool ask for a retry after an error
	Caches  bool  // the workers of a pool run several calls at once, and have caches

	FirstDevice, EndDevice int // the workers of a pool that this process runs; EndDevice is past the last

	// ReportAfter has the number of jobs in each load. If it is set, a worker reports when its handlers start.
	ReportAfter []int
	starts      *startLog // makes those reports; nil without ReportAfter

	Trial trialOrder // for a previous release
}

// say sends a message to the parent.
type say func(kind string, v any)

// line is one message on the child's standard output.
type line struct {
	Kind  string
	Value json.RawMessage
}

// roles are the roles of this program. Each returns when its work is done or ctx ends.
// ctx ends when the parent closes the child's standard input.
var roles = map[string]func(context.Context, config, say) error{
	"client": runClient, "worker": runWorker, "trial": runTrial, "floor": runFloor,
	"sdk-pool": runSDKPool, "http-pool": runHTTPPool,
	"sdk-source": runSDKSource, "http-source": runHTTPSource,
	"services-source": runServicesSource, "grpc-source": runGRPCSource,
}

// gcPercent is the same for all clients and workers, so that their garbage collectors
// do not affect the comparison.
const gcPercent = 400

func play(raw string) int {
	var c config
	if err := json.Unmarshal([]byte(raw), &c); err != nil {
		fmt.Fprintln(os.Stderr, "role:", err)
		return 2
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // ends with the process
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	out := json.NewEncoder(os.Stdout)
	err := roles[c.Role](ctx, c, func(kind string, v any) {
		value, _ := json.Marshal(v) // can't fail for our own types
		_ = out.Encode(line{kind, value})
	})
	if err != nil && ctx.Err() == nil {
		fmt.Fprintf(os.Stderr, "%s %s: %v\n", c.Role, c.Kind, err)
		return 1
	}
	return 0
}
