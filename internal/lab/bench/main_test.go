// Package bench measures Reparto end to end. Balancer, workers and clients are separate
// processes that communicate over loopback. A relay without any logic is measured at
// the same time, because ratios are stable while absolute figures vary.
// docs/benchmarks.md has the results.
//
//	go test -C internal/lab ./bench                              # checks all roles
//	go test -C internal/lab ./bench -run '^$' -bench . -timeout 30m
//
// The processes run this test binary. An environment variable selects their role.
package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"testing"

	"reparto/internal/host/heap"
)

// roleVariable selects the role of a process. configVariable holds its config as JSON.
const (
	roleVariable   = "REPARTO_BENCH_ROLE"
	configVariable = "REPARTO_BENCH_CONFIG"
)

// function is the function of all tasks, and payload their payload.
const function = "echo"

var payload = []byte("1,2,3,4,5")

// config is the configuration of a process in any role.
type config struct {
	Address  string // of the broker
	Kind     string // of client or worker
	Store    string // of a balancer; empty: in memory
	InFlight int
	// Warmup and Window are in milliseconds. If Tasks is set, the client ignores Window
	// and stops after that number of tasks.
	Warmup, Window, Tasks int
	WarmupTasks           int // run before those, one at a time
	Sessions, PerConn     int
	Profile               string // path of the profile without its extension; empty: none
}

// role is the main function of a process. It reports when it is ready, and returns when
// its work is done or when ctx ends. ctx ends when the parent closes the process's
// input.
type role func(ctx context.Context, c config, say func(kind string, v any)) error

var roles = map[string]role{
	"relay": runRelay, "balancer": runBalancer, "worker": runWorker, "client": runClient, "sessions": runSessions,
	"protocols": runProtocols,
}

func TestMain(m *testing.M) {
	name := os.Getenv(roleVariable)
	if name == "" {
		flag.Parse()
		os.Exit(m.Run())
	}
	if err := runRole(name); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

// line is one message of a process on its standard output.
type line struct {
	Kind  string
	Value json.RawMessage
}

// memory is the memory usage of a process after a garbage collection.
type memory struct {
	HeapBytes, StackBytes uint64
	Goroutines            int
}

// allocated counts the allocations of a process.
type allocated struct{ Objects, Bytes float64 }

func allocatedSoFar() allocated {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return allocated{float64(m.Mallocs), float64(m.TotalAlloc)}
}

func (a allocated) since(before allocated) allocated {
	return allocated{a.Objects - before.Objects, a.Bytes - before.Bytes}
}

func runRole(name string) error {
	heap.TuneGC()
	var c config
	if err := json.Unmarshal([]byte(os.Getenv(configVariable)), &c); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	out := json.NewEncoder(os.Stdout)
	said := make(chan struct{}, 1)
	say := func(kind string, v any) {
		said <- struct{}{}
		raw, _ := json.Marshal(v)
		out.Encode(line{kind, raw})
		<-said
	}
	go func() { // ends with the process
		in := bufio.NewScanner(os.Stdin)
		for in.Scan() { // any other line requests the memory usage
			if in.Text() == "allocated" {
				say("allocated", allocatedSoFar())
				continue
			}
			debug.FreeOSMemory()
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			say("memory", memory{m.HeapAlloc, m.StackInuse, runtime.NumGoroutine()})
		}
		cancel()
	}()
	if c.Profile == "" {
		return roles[name](ctx, c, say)
	}
	f, err := os.Create(c.Profile + ".cpu")
	if err != nil {
		return err
	}
	defer f.Close()
	if err := pprof.StartCPUProfile(f); err != nil {
		return err
	}
	err = roles[name](ctx, c, say)
	pprof.StopCPUProfile()
	allocs, createErr := os.Create(c.Profile + ".allocs")
	if createErr != nil {
		return createErr
	}
	defer allocs.Close()
	if err := pprof.Lookup("allocs").WriteTo(allocs, 0); err != nil {
		return err
	}
	return err
}
