package textport

import (
	"fmt"
	"time"

	"reparto/internal/host/flagunit"

	"github.com/spf13/pflag"
)

// AddFlags binds the options that an operator may set to flags with names that begin
// with legacy-. Call CheckFlags after parsing the flags.
func (o *Options) AddFlags(f *pflag.FlagSet) {
	d := DefaultOptions()
	f.StringVar(&o.ClientAddress, "legacy-clients", "localhost:8888", "where to listen for text clients: HOST:PORT or unix:PATH; '' turns it off")
	f.StringVar(&o.WorkerAddress, "legacy-workers", "localhost:8889", "where to listen for text workers: HOST:PORT or unix:PATH; '' turns it off")
	f.StringVar(&o.Function, "legacy-function", "sum", "the function of text tasks and text workers")
	flagunit.Size(f, &o.MaxLine, "legacy-max-line", d.MaxLine, "maximum bytes in a line; a longer line ends the connection")
	flagunit.Size(f, &o.WorkerMaxMessage, "legacy-worker-max-message", d.WorkerMaxMessage, "maximum bytes in a line to a text worker, which reads that much at once; larger tasks go to other workers or fail; 0: no limit")
	flagunit.Size(f, &o.ClientMaxMessage, "legacy-client-max-message", d.ClientMaxMessage, "maximum bytes in a line to a text client, which reads that much at once; a larger result becomes an ERROR; 0: no limit")
	f.IntVar(&o.MaxConnections, "legacy-max-connections", d.MaxConnections, "maximum connections to each text port")
	f.IntVar(&o.MaxInFlight, "legacy-max-in-flight", d.MaxInFlight, "unfinished tasks of one text client; at that number the balancer stops reading from it")
	flagunit.Size(f, &o.MaxInFlightBytes, "legacy-max-in-flight-bytes", d.MaxInFlightBytes, "bytes of these tasks; a single task may exceed it")
	f.DurationVar(&o.WorkerTaskTimeout, "legacy-task-timeout", 0, "maximum duration of one task at a text worker, whose connection is then closed; 0: no limit")
	f.DurationVar(&o.Quiet, "legacy-quiet", d.Quiet, "how long to wait for more before a message without a line feed counts as complete")
	f.DurationVar(&o.AckGap, "legacy-ack-gap", d.AckGap, "delay between ACK and a worker's first assignment; 0: none")
	f.DurationVar(&o.ResultGap, "legacy-result-gap", d.ResultGap, "minimum time between two results to one client; 0: none")
	f.DurationVar(&o.MessageTimeout, "legacy-message-timeout", d.MessageTimeout, "maximum time between the first and the last byte of a message")
	f.DurationVar(&o.WriteTimeout, "legacy-write-timeout", d.WriteTimeout, "how long a peer may leave sent data unread")
	f.DurationVar(&o.KeepAlive, "legacy-keepalive", d.KeepAlive, "interval of TCP keepalive probes to a silent peer; 0: none")
	f.StringVar(&o.ID, "legacy-id", "", "name of this adapter in the list of 'client legacy' (default the machine's name and the ports)")
	f.DurationVar(&o.ReportInterval, "legacy-report-interval", d.ReportInterval, "interval of reports about the addresses that use the text protocol, up to 30s; 0: none")
	f.IntVar(&o.MaxPeers, "legacy-max-peers", d.MaxPeers, "maximum addresses in these reports, up to 10,000; beyond it, the one not seen for longest is removed")
	f.StringVar(&o.Record, "legacy-record", "", "append the payloads and results of text clients to this `FILE`, which only its owner can read, for 'client compare'")
	f.Float64Var(&o.RecordSample, "legacy-record-sample", d.RecordSample, "with --legacy-record: the share of the tasks to record, such as 0.1")
	flagunit.Size(f, &o.RecordMax, "legacy-record-max", d.RecordMax, "with --legacy-record: the recording ends when the file has this many bytes")
}

// CheckFlags returns an error that names an invalid flag. It also converts a 0 that
// means "none" or "no limit" into the negative value that Options uses for it. Listen
// checks the other bounds.
func (o *Options) CheckFlags() error {
	if !(o.RecordSample > 0 && o.RecordSample <= 1) {
		return fmt.Errorf("--legacy-record-sample is %v; give more than 0, and at most 1", o.RecordSample)
	}
	for name, d := range map[string]time.Duration{
		"legacy-quiet": o.Quiet, "legacy-message-timeout": o.MessageTimeout, "legacy-write-timeout": o.WriteTimeout,
	} {
		if d <= 0 {
			return fmt.Errorf("--%s is %v; give more than 0", name, d)
		}
	}
	for name, n := range map[string]int{
		"legacy-max-line": o.MaxLine, "legacy-max-connections": o.MaxConnections,
		"legacy-max-in-flight": o.MaxInFlight, "legacy-max-in-flight-bytes": o.MaxInFlightBytes,
		"legacy-max-peers": o.MaxPeers, "legacy-record-max": o.RecordMax,
	} {
		if n <= 0 {
			return fmt.Errorf("--%s is %d; give more than 0", name, n)
		}
	}
	for name, n := range map[string]*int{
		"legacy-worker-max-message": &o.WorkerMaxMessage, "legacy-client-max-message": &o.ClientMaxMessage,
	} {
		if *n < 0 || *n > 0 && *n < leastMaxMessage {
			return fmt.Errorf("--%s is %d; give %d bytes or more, or 0 for no limit", name, *n, leastMaxMessage)
		}
		if *n == 0 {
			*n = -1
		}
	}
	for name, d := range map[string]*time.Duration{
		"legacy-ack-gap": &o.AckGap, "legacy-result-gap": &o.ResultGap, "legacy-keepalive": &o.KeepAlive,
		"legacy-report-interval": &o.ReportInterval,
	} {
		if *d < 0 {
			return fmt.Errorf("--%s is %v; give a time, or 0 for none", name, *d)
		}
		if *d == 0 {
			*d = -1
		}
	}
	return nil
}
