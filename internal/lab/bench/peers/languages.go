package main

import (
	"context"
	"strconv"
	"time"
)

// The Python of the table "languages". Debian's has only Pydantic 1.
const modernPythonPrefix = "python-3.13-grpcio-1.80-pydantic-2.13"

func modernPython() string { return cached(modernPythonPrefix, "bin", "python") }

func installModernPython() []string {
	return []string{
		"micromamba", "create", "-y", "-p", cached(modernPythonPrefix), "-c", "conda-forge",
		"python=3.13", "grpcio=1.80", "pydantic=2.13", "protobuf",
	}
}

// languageOrder is the configuration of drivers/languages.*. A caller reads lines with a number of seconds. For each,
// it makes calls for that long, and answers with the number of calls or pieces.
type languageOrder struct {
	Role     string // "caller" or "handler"
	Bare     bool   // the caller calls the handler's own gRPC server, and neither uses the SDK
	Address  string // of the balancer, or of that server
	Work     string // "echo", "embed" or "stream"
	Size     int    // of an echo or a piece, in bytes
	InFlight int
	Pieces   int           // of a stream
	Interval time.Duration // between two of them
}

var (
	sdkCallerCost  = column{"caller", duration}
	bareCallerCost = column{"bare gRPC client", duration}
	sdkWorkerCost  = column{"worker", duration}
	bareServerCost = column{"bare gRPC server", duration}
)

// languagesTable compares the processor time of the SDKs for Python and TypeScript with that of their languages' gRPC.
func languagesTable(z scale) table {
	t := table{
		name: "languages", head: "language | work",
		columns: []column{sdkCallerCost, bareCallerCost, sdkWorkerCost, bareServerCost},
	}
	for _, language := range []struct {
		name   string
		driver driver
	}{
		{"Python", driver{modernPython(), cached("drivers", "languages.py")}},
		{"TypeScript", node("languages.mjs")},
	} {
		for _, work := range []struct {
			name  string
			order languageOrder
		}{
			{"a call of 100 bytes", languageOrder{Work: "echo", Size: 100, InFlight: 32}},
			{"a call of 1 MiB", languageOrder{Work: "echo", Size: 1 << 20, InFlight: 1}},
			{"a typed result with embeddings", languageOrder{Work: "embed", InFlight: 1}},
			{"a piece of 200 streams", languageOrder{
				Work: "stream", Size: 100, InFlight: manyStreams, Pieces: answerPieces, Interval: pieceInterval,
			}},
		} {
			window := z.time(1500 * time.Millisecond)
			t.rows = append(t.rows, row{
				name:   language.name + " | " + work.name,
				trials: []trial{work.order.withSDK(language.driver, window), work.order.bare(language.driver, window)},
			})
		}
	}
	return t
}

func (o languageOrder) withSDK(d driver, window time.Duration) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		if err := s.balancer(ctx); err != nil {
			return nil, err
		}
		caller, handler, err := o.costs(s, d, window)
		if err != nil {
			return nil, err
		}
		return cells{sdkCallerCost.title: caller, sdkWorkerCost.title: handler}, nil
	}
}

func (o languageOrder) bare(d driver, window time.Duration) trial {
	o.Bare = true
	return func(_ context.Context, s *stage) (cells, error) {
		if _, _, err := s.newAddress(); err != nil {
			return nil, err
		}
		caller, handler, err := o.costs(s, d, window)
		if err != nil {
			return nil, err
		}
		return cells{bareCallerCost.title: caller, bareServerCost.title: handler}, nil
	}
}

// costs returns the microseconds of processor time for a call or a piece. It warms up for as long as it measures.
func (o languageOrder) costs(s *stage, d driver, window time.Duration) (caller, handler float64, err error) {
	o.Role, o.Address = "handler", s.addresses[0]
	handling, err := s.play(d, o)
	if err != nil {
		return 0, 0, err
	}
	o.Role = "caller"
	calling, err := s.play(d, o)
	if err != nil {
		return 0, 0, err
	}
	if err := handling.expect("ready", nil); err != nil {
		return 0, 0, err
	}
	calls := script{calling}
	if err := calls.ask(window.Seconds(), nil); err != nil {
		return 0, 0, err
	}
	used := func(p *process) float64 { return processorTime(strconv.Itoa(p.cmd.Process.Pid)) }
	caller, handler = used(calling), used(handling)
	var done float64
	if err := calls.ask(window.Seconds(), &done); err != nil {
		return 0, 0, err
	}
	return (used(calling) - caller) / done, (used(handling) - handler) / done, nil
}
