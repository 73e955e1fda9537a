package textport

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"reparto/internal/host/listen"
)

// Options configure how the text protocol is served. At least one of the addresses is
// required. For durations and sizes, 0 means the default; a negative value is an error
// unless the field gives it a meaning.
type Options struct {
	// ClientAddress is the address to listen on for text clients, such as
	// "localhost:8888" or "unix:/run/clients.sock". Port 0 selects a free port. Empty: no
	// port for clients.
	ClientAddress string
	// WorkerAddress is the address to listen on for text workers, such as
	// "localhost:8889". Empty: no port for workers.
	WorkerAddress string
	// TLS enables TLS on both ports. Default: no TLS.
	TLS *tls.Config
	// HandshakeTimeout is the maximum duration of a TLS handshake. Default 10 s.
	HandshakeTimeout time.Duration
	// Function is the function of text tasks and text workers. Default "sum".
	Function string

	// MaxLine is the maximum length of a line, in bytes without its line feed. A longer
	// line ends the connection. Default 1 MiB, at least 64.
	MaxLine int
	// WorkerMaxMessage is the number of bytes that a text worker reads at once, and so
	// the maximum length of a line to it, including ASSIGN_TASK, the task's id and the
	// line feed. If a payload does not fit with an id of 13 characters, the task goes
	// to another worker or fails. Default 1024, as in the old programs; at least 64;
	// negative: no limit.
	WorkerMaxMessage int
	// ClientMaxMessage is the same limit for RESULT lines to text clients. A larger
	// result is replaced by an ERROR with the reason. A longer error message is cut.
	// Default 1024, at least 64; negative: no limit.
	ClientMaxMessage int
	// Quiet is how long a peer must be silent before a well-formed message without a
	// line feed counts as complete. With a shorter time, a line that arrives in pieces
	// may be cut. With a longer time, peers that send no line feeds wait longer.
	// Default 50 ms, at least 1 ms.
	Quiet time.Duration
	// AckGap is the delay between ACK and the first assignment, for workers that would
	// otherwise read both as one message. Default 100 ms; negative: none.
	AckGap time.Duration
	// ResultGap is the minimum time between two RESULT lines to a client with several
	// tasks in progress, so that a client that expects one message per read gets one.
	// It does not apply while more than 64 results are waiting, because only a client
	// that splits its input into lines could have worked at that rate. A client with
	// one task at a time never waits. Default 1 ms; negative: none.
	ResultGap time.Duration
	// MessageTimeout is the maximum time between the first and the last byte of a
	// message. A slower message ends the connection. Default 10 s.
	MessageTimeout time.Duration
	// WriteTimeout is how long a write may block because the peer does not read. Then
	// the connection is closed. Default 10 s.
	WriteTimeout time.Duration
	// KeepAlive is the time without traffic after which TCP probes a peer, and the time
	// between probes. The connection ends after three probes without an answer. Default
	// 15 s. Negative: no probes, so a peer that has vanished with its machine is
	// noticed only at the next write.
	KeepAlive time.Duration

	// TaskTimeout is the maximum duration of a text client's task, including the time
	// in the queue. The default and maximum is 24 h.
	TaskTimeout time.Duration
	// ConnectTimeout is how long a text client's task waits for a connection to the
	// balancer. Then it is answered with an ERROR. Default 20 s.
	ConnectTimeout time.Duration
	// RestartTimeout replaces it, if it is longer, once the balancer has said that it is
	// stopping. Default: none.
	RestartTimeout time.Duration
	// WorkerTaskTimeout is the maximum duration of one task at a text worker. After
	// that, the worker is disconnected and the task goes to another worker. Default 0:
	// no limit.
	WorkerTaskTimeout time.Duration
	// DrainTimeout is how long Serve waits for unfinished tasks after its context has
	// ended. Default 30 s; negative: not at all.
	DrainTimeout time.Duration
	// Idempotent means that Function may safely run twice for one task. Then a task is
	// submitted again if the balancer was lost and it is unknown whether the task ran.
	// Otherwise its client gets an ERROR.
	Idempotent bool

	// MaxConnections is the maximum number of open connections for each port. Further
	// connections are closed at once. Default 10,000.
	MaxConnections int
	// MaxInFlight is the maximum number of tasks without a RESULT for each client
	// connection. At the limit, the adapter stops reading from the client. Default
	// 1024.
	MaxInFlight int
	// MaxInFlightBytes is the same limit in bytes of task data. A single task may
	// exceed it. Default 16 MiB.
	MaxInFlightBytes int

	// ID identifies the adapter to the balancer, which adds up the reports of all runs
	// with the same ID. If two adapters run with one ID, the balancer accepts only the
	// reports of the one that started later. 1 to 128 of [A-Za-z0-9._:-]. Default: the
	// machine's name and the ports, such as "web1:8888:8889".
	ID string
	// ReportInterval is the time between two reports to the balancer about the
	// addresses that use the text protocol. Default 10 s, at most 30 s; negative: no
	// reports.
	ReportInterval time.Duration
	// MaxPeers is the maximum number of addresses kept for these reports, clients and
	// workers together. Beyond it, the address not seen for longest is removed. The
	// default and maximum is 10,000, which is also the balancer's limit for one
	// adapter.
	MaxPeers int

	// Record is a file for the payloads and results of text clients; see package traffic.
	// Default: nothing is recorded.
	Record string
	// RecordSample is the share of the tasks to record, up to 1. Default 1.
	RecordSample float64
	// RecordMax is the size of that file at which the recording ends, in bytes. Default 100 MiB.
	RecordMax int

	// TracerProvider creates a trace for each text task, with the same spans as the
	// SDKs; see docs/operate/monitoring.md. Spans are created while the balancer's state is
	// locked, so its processors must not block. Default: no traces.
	TracerProvider trace.TracerProvider

	// Log receives ports and workers at INFO, clients and the steps of each task at
	// DEBUG, and errors of peers at WARN. Nil: no log.
	Log *slog.Logger
}

// leastMaxMessage leaves room for an id of an old client and the reason of a failure.
const leastMaxMessage = 64

// The balancer's limits.
const (
	mostPeers          = 10_000
	mostReportInterval = 30 * time.Second
)

// Check returns an error that names the invalid options. It opens no port.
func (o Options) Check() error {
	if _, err := o.validate(); err != nil {
		return fmt.Errorf("text protocol: %w", err)
	}
	return nil
}

// validate fills in the defaults and returns all errors joined.
func (o Options) validate() (Options, error) {
	var errs []error
	if o.ClientAddress == "" && o.WorkerAddress == "" {
		errs = append(errs, errors.New("neither ClientAddress nor WorkerAddress is set; give at least one"))
	}
	for _, a := range []struct{ name, value string }{{"ClientAddress", o.ClientAddress}, {"WorkerAddress", o.WorkerAddress}} {
		if a.value == "" {
			continue
		}
		if err := listen.Check(a.value); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", a.name, err))
		}
	}
	if o.Function == "" {
		o.Function = "sum"
	}
	if !functionName(o.Function) {
		errs = append(errs, fmt.Errorf("the function %q is not 1 to 128 of letters, digits and ._/-, or begins with _, which is reserved for the balancer", o.Function))
	}
	d := DefaultOptions()
	whole := func(name string, v *int, def, least int) {
		if *v == 0 {
			*v = def
		}
		if *v < least {
			errs = append(errs, fmt.Errorf("%s is %d; at least %d is needed", name, *v, least))
		}
	}
	whole("MaxLine", &o.MaxLine, d.MaxLine, 64)
	for _, limit := range []struct {
		name string
		v    *int
	}{{"WorkerMaxMessage", &o.WorkerMaxMessage}, {"ClientMaxMessage", &o.ClientMaxMessage}} {
		if *limit.v < 0 {
			*limit.v = -1
			continue
		}
		whole(limit.name, limit.v, defaultMaxMessage, leastMaxMessage)
	}
	whole("MaxConnections", &o.MaxConnections, d.MaxConnections, 1)
	whole("MaxInFlight", &o.MaxInFlight, d.MaxInFlight, 1)
	whole("RecordMax", &o.RecordMax, d.RecordMax, 1)
	o.RecordSample = cmp.Or(o.RecordSample, d.RecordSample)
	whole("MaxPeers", &o.MaxPeers, d.MaxPeers, 1)
	whole("MaxInFlightBytes", &o.MaxInFlightBytes, d.MaxInFlightBytes, 1)
	span := func(name string, v *time.Duration, def time.Duration, mayBeNone bool) {
		switch {
		case *v == 0:
			*v = def
		case *v < 0 && mayBeNone:
			*v = -1
		case *v < time.Millisecond:
			errs = append(errs, fmt.Errorf("%s is %v; at least 1ms is needed", name, *v))
		}
	}
	span("Quiet", &o.Quiet, d.Quiet, false)
	span("AckGap", &o.AckGap, d.AckGap, true)
	span("ResultGap", &o.ResultGap, d.ResultGap, true)
	span("MessageTimeout", &o.MessageTimeout, d.MessageTimeout, false)
	span("HandshakeTimeout", &o.HandshakeTimeout, d.HandshakeTimeout, false)
	span("WriteTimeout", &o.WriteTimeout, d.WriteTimeout, false)
	span("KeepAlive", &o.KeepAlive, d.KeepAlive, true)
	span("TaskTimeout", &o.TaskTimeout, d.TaskTimeout, false)
	span("ConnectTimeout", &o.ConnectTimeout, d.ConnectTimeout, false)
	span("ReportInterval", &o.ReportInterval, d.ReportInterval, true)
	span("WorkerTaskTimeout", &o.WorkerTaskTimeout, 0, false)
	span("DrainTimeout", &o.DrainTimeout, d.DrainTimeout, true)
	if o.TaskTimeout > 24*time.Hour {
		errs = append(errs, fmt.Errorf("TaskTimeout is %v; the balancer takes at most 24h", o.TaskTimeout))
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o, errors.Join(append(errs, o.checkReport())...)
}

// checkReport checks the options for reports to the balancer.
func (o *Options) checkReport() error {
	switch {
	case o.ID != "" && (len(o.ID) > maxID || string(appendClean(nil, []byte(o.ID), "._:-", len(o.ID))) != o.ID):
		return fmt.Errorf("the ID %.140q is not 1 to %d of letters, digits and ._:-", o.ID, maxID)
	case o.MaxPeers > mostPeers:
		return fmt.Errorf("MaxPeers is %d; at most %d are kept", o.MaxPeers, mostPeers)
	case o.ReportInterval > mostReportInterval:
		return fmt.Errorf("ReportInterval is %v; the balancer takes an adapter that is silent for longer than %v for gone", o.ReportInterval, mostReportInterval)
	}
	return nil
}

// workerMaxPayload returns the size of the largest payload that fits into a message to
// a text worker together with an id of an old client; 0: any.
func (o *Options) workerMaxPayload() int {
	if o.WorkerMaxMessage <= 0 {
		return 0
	}
	return o.WorkerMaxMessage - len(verbAssign) - classicIDLen - len("||\n")
}

// functionName reports whether the balancer accepts s as a function.
func functionName(s string) bool {
	return s != "" && s[0] != '_' && len(s) <= 128 && string(appendClean(nil, []byte(s), "._/-", len(s))) == s
}

// defaultMaxMessage is how many bytes the programs of the text protocol read at once.
const defaultMaxMessage = 1024

// DefaultOptions returns the default of each number and duration.
func DefaultOptions() Options {
	return Options{
		RecordSample: 1, RecordMax: 100 << 20,
		WorkerMaxMessage: defaultMaxMessage,
		ClientMaxMessage: defaultMaxMessage,
		MaxLine:          1 << 20,
		MaxConnections:   10_000,
		MaxInFlight:      1024,
		MaxPeers:         mostPeers,
		MaxInFlightBytes: 16 << 20,
		Quiet:            50 * time.Millisecond,
		AckGap:           100 * time.Millisecond,
		ResultGap:        time.Millisecond,
		MessageTimeout:   10 * time.Second,
		HandshakeTimeout: 10 * time.Second,
		WriteTimeout:     10 * time.Second,
		KeepAlive:        15 * time.Second,
		TaskTimeout:      24 * time.Hour,
		ConnectTimeout:   20 * time.Second,
		ReportInterval:   10 * time.Second,
		DrainTimeout:     30 * time.Second,
	}
}
