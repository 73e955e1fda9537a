// Package balancer is the program that accepts tasks from clients, assigns them round-robin to the connected
// workers, and returns the results.
package balancer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/border/textport/classiclog"
	"reparto/internal/cli"
	"reparto/internal/cli/tracing"
	"reparto/internal/core/task"
	"reparto/internal/host/flagunit"
	"reparto/internal/host/listen"
	"reparto/internal/host/secure"
	"reparto/internal/server"
	"reparto/internal/server/trace"
)

// Main runs the program with the arguments of the process, and ends the process.
func Main() {
	if inheritedByWorker(os.Args[1:]) {
		os.Exit(becomeWorker())
	}
	os.Exit(cli.Main(run))
}

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
}

// Summary says in one line what the program does.
const Summary = "Assign tasks to workers"

const long = `balancer accepts tasks from clients over gRPC, assigns them round-robin to the
connected workers, and returns the results. It also serves programs that speak
the old text protocol, on two ports of their own.

With --store postgres://HOST/DATABASE several balancers act as one: each answers
for the tasks of all, and adopts those of a balancer that has died.

SIGTERM or Ctrl-C makes it refuse new tasks, let running ones finish within
--drain-timeout, and exit. Durable tasks that survive a restart continue at
their workers instead. Behind a proxy, set --shutdown-delay, so that it first
keeps serving until the proxy has moved on. A second signal ends it at once.
SIGHUP reads the file of --config again and applies changed limits and the
changed log level; the log names changed settings that need a restart.

If other machines can connect, it needs TLS (--tls-cert, --tls-key, and
--http-tls or --legacy-tls for those ports) and a login (--auth or
--tls-client-ca), or else --insecure. See docs/operate/tls.md.

Exit codes: 0 stopped by a signal, 1 the store can't be opened, or running tasks
were cut off, 2 wrong usage, 3 a port is in use, 4 another balancer has adopted
the tasks of this one, which was silent for too long: start it again.`

const example = `  balancer
  balancer --grpc 0.0.0.0:9090 --tls-cert server.pem --tls-key server.key --auth auth.yaml
  balancer --grpc 0.0.0.0:9090 --insecure --legacy-clients ''
  balancer --grpc unix:/run/reparto.sock
  balancer --log classic
  balancer --config balancer.yaml --print-config
  REPARTO_GRPC=localhost:7070 balancer`

// settings are the options from the command line, the environment and the configuration
// file.
type settings struct {
	server.Options
	tls     secure.Options
	log     *cli.Log
	ready   cli.ReadyFile
	memory  int    // bytes; 0: all available memory
	migrate string // auto or never
	metrics string // monitor or open
	methods bool   // --rpc
	pprof   bool

	defaultStore string
	unusedStore  string // the user's store, if chooseStore has kept defaultStore in its place

	collectorLimit int // bytes; set by limitMemory

	reorderOverloaded, avoidFailingWorkers bool
}

func newCommand() *cobra.Command {
	cmd, _ := newSettings()
	return cmd
}

func newSettings() (*cobra.Command, *settings) {
	o := &settings{}
	cmd := &cobra.Command{
		Use: "balancer", Short: Summary, Long: long, Example: example, Args: o.checkNoArgs,
	}
	o.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		o.Log = o.log.Logger(cmd.OutOrStdout(), cmd.ErrOrStderr(), classiclog.Options{Role: classiclog.LoadBalancer})
		o.warnOfUnusedStore() // first, since it explains why check refuses the flags that need PostgreSQL
		if err := o.check(cmd.Flags()); err != nil {
			return cli.Exit(cli.Usage, err)
		}
		o.warnOfMovedStore()
		o.limitMemory()
		o.API.Version, o.Commit = cli.ShortVersion(), cli.Commit()
		var err error
		if o.TLS, err = secure.Open(cmd.Context(), o.tls, o.Log); err != nil {
			return cli.Exit(cli.Usage, err)
		}
		o.HandshakeLimit = o.tls.HandshakeLimit
		traces, err := tracing.ForCommand(cmd.Context(), "balancer", o.Log)
		if err != nil {
			return err
		}
		defer traces.Close()
		if p := traces.Tracers(); p != nil {
			o.Dispatch.Tracer, o.Legacy.TracerProvider = trace.NewBalancer(p), p
		}
		s, err := server.ListenContext(cmd.Context(), o.Options)
		if err != nil && errors.Is(err, context.Canceled) && cmd.Context().Err() != nil {
			o.Log.Info("stopped before anything was served")
			return nil
		}
		if err != nil {
			if errors.Is(err, server.ErrStore) {
				return cli.Exit(cli.Failed, err)
			}
			if _, network := errors.AsType[*net.OpError](err); !network {
				err = cli.Exit(cli.Usage, err)
			}
			return listen.ExplainTaken(err, o.portFlags()...)
		}
		return o.serve(cmd, s)
	}
	return cmd, o
}

// check validates the settings, with errors in terms of the command line.
func (o *settings) check(flags *pflag.FlagSet) error {
	if err := cli.CheckNoneNegative(flags); err != nil {
		return err
	}
	if share := o.Dispatch.Balance.SubmitShare; share > 100 {
		return cli.Usagef("--submit-share is %d; give 0 to 100 percent", share)
	}
	o.keepZeros()
	o.Dispatch.Balance.NoOverloadReordering = !o.reorderOverloaded
	o.Dispatch.Balance.NoFailingWorkerAvoidance = !o.avoidFailingWorkers
	o.addDrivers()
	if err := o.checkCluster(); err != nil {
		return err
	}
	if err := o.checkBlobs(); err != nil {
		return err
	}
	if err := o.size(); err != nil {
		return err
	}
	if least := cmp.Or(o.Dispatch.MaxPayload, task.DefaultMaxPayload) + api.Envelope; o.API.MaxMessage != 0 && o.API.MaxMessage < least {
		return cli.Usagef("--max-message is %d; give at least %d, so that a task at --max-payload fits with its envelope, or 0", o.API.MaxMessage, least)
	}
	if o.Disk.Checkpoints < 1 || o.Disk.CheckpointLimit <= 0 {
		return cli.Usagef("--checkpoints is %d, --checkpoint-limit is %v; give 1 or more, and more than 0s", o.Disk.Checkpoints, o.Disk.CheckpointLimit)
	}
	if o.HTTP.OpenMetrics = o.metrics == "open"; !o.HTTP.OpenMetrics && o.metrics != "monitor" {
		return cli.Usagef("--http-metrics is %q; give monitor or open", o.metrics)
	}
	o.API.NoMethods = !o.methods
	o.HTTP.Optional = !flags.Changed("http")
	if b := &o.Dispatch.Balance; !flags.Changed("max-backoff") {
		b.MaxBackoff = max(b.MaxBackoff, b.Backoff)
	}
	if o.Disk.StopFree > o.Disk.MinFree {
		return cli.Usagef("--store-stop-free is %d; give at most --store-min-free, %d", o.Disk.StopFree, o.Disk.MinFree)
	}
	if err := o.Legacy.CheckFlags(); err != nil {
		return err
	}
	if err := o.tls.Check(); err != nil {
		return err
	}
	return o.Check(o.tls)
}

// keepZeros converts the flags for which 0 means none. In the options, 0 means the default.
func (o *settings) keepZeros() {
	d, b := &o.Dispatch, &o.Dispatch.Balance
	for _, wait := range []*time.Duration{&d.ReconnectWindow, &d.ExpiryGrace, &b.FitWait, &b.HandoverAfter, &o.API.RememberMethods} {
		*wait = cmp.Or(*wait, -1)
	}
	b.SubmitShare = cmp.Or(b.SubmitShare, -1)
	o.RPC.MaxDescriptorBytes, o.Disk.MinFree = max(o.RPC.MaxDescriptorBytes, 1), max(o.Disk.MinFree, 1)
}

// serve runs s until the command's context ends, and meanwhile watches the TLS files and
// reloads the configuration.
func (o *settings) serve(cmd *cobra.Command, s *server.Server) error {
	r := cli.Reloader{Running: cmd, Reloadable: reloadable, Log: o.Log, Fresh: func() (*cobra.Command, func() error) {
		c, fresh := newSettings()
		return c, func() error {
			fresh.Log = o.Log
			fresh.warnOfUnusedStore()
			err := fresh.check(c.Flags())
			if err == nil {
				err = s.Reload(fresh.Options)
			}
			if err == nil {
				o.log.SetLevel(fresh.log)
			}
			return err
		}
	}}
	return r.Beside(cmd.Context(), func(ctx context.Context) error {
		looking, end := context.WithCancel(ctx)
		var watching sync.WaitGroup
		defer watching.Wait()
		defer end()
		watching.Go(func() { o.TLS.Watch(looking) })
		o.announce(cmd, s)
		err := o.ready.Serve(ctx, portsOf(s), s.Run)
		if errors.Is(err, task.ErrFenced) {
			return cli.Exit(cli.Fenced, err)
		}
		return err
	})
}

// reloadable are the settings that SIGHUP reloads; server.Server.Reload applies them.
var reloadable = []string{
	"log-level",
	"max-lost", "max-lost-durable", "submit-share", "max-queued-tasks", "max-function-queued-tasks", "max-function-queued-bytes", "max-bytes",
	"max-function-keys", "max-durable-tasks", "max-warm-tasks", "max-resident", "backoff", "max-backoff", "keep-outcomes", "max-kept-bytes",
	"principal-tasks", "principal-bytes", "principal-blob-bytes", "principal-rate", "principal-burst", "principal-streams", "principal-connections",
	"address-streams", "address-tasks", "address-bytes", "address-rate", "address-burst",
}

// defaults are the values of the flags that are not given.
var defaults = server.DefaultOptions()

// addFlags defines all flags of the balancer. Sizes are in bytes.
func (o *settings) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	config := cli.AddConfigFlags(f)
	config.Redact("blobs", server.RedactStore)
	config.Redact("link", server.RedactLink)
	o.API.Settings = func() (all []api.Setting) {
		for _, s := range config.Settings(f) {
			all = append(all, api.Setting(s))
		}
		return all
	}
	f.StringVar(&o.Address, "grpc", cli.DefaultBalancer, "where to listen for gRPC: HOST:PORT or unix:PATH")
	o.tls.AddFlags(f, "")
	f.BoolVar(&o.Insecure, "insecure", false, "allow ports without TLS or a login where other machines can connect")
	o.Legacy.AddFlags(f)
	f.BoolVar(&o.LegacyTLS, "legacy-tls", false, "the text ports speak TLS too, with the same certificate and CA")
	f.DurationVar(&o.Legacy.TaskTimeout, "legacy-timeout", defaults.Legacy.TaskTimeout, "how long a text client's task may take in all, up to 24h")
	f.StringVar(&o.HTTP.Address, "http", cli.DefaultHTTP, "where to listen for HTTP (docs/guides/http.md): tasks by curl and browsers, /metrics, /healthz, /readyz; HOST:PORT, unix:PATH, or '' for no HTTP")
	f.StringSliceVar(&o.HTTP.Proxies, "http-proxies", nil, "addresses or networks of the proxies before the HTTP port, "+
		"such as 10.0.0.0/24, or unix; only their X-Forwarded-For reaches the HTTP servers of workers")
	f.StringSliceVar(&o.HTTP.Origins, "http-origin", nil, "web origins whose pages may make calls, such as https://app.example.com; by default only pages of the HTTP port itself")
	f.StringSliceVar(&o.HTTP.Hosts, "http-host", nil, "without --auth: further host names by which clients reach the HTTP port")
	f.BoolVar(&o.HTTP.TLS, "http-tls", false, "the HTTP port speaks TLS too, with the same certificate and CA")
	f.StringVar(&o.metrics, "http-metrics", "monitor", "with --auth: who may read /metrics; monitor: principals with this right, open: everyone who reaches the HTTP port")
	f.StringVar(&o.HTTP.TraceURL, "http-trace-url", "", "address of a trace in your trace viewer, for links in the console, such as http://localhost:16686/trace/{trace_id}")
	f.BoolVar(&o.pprof, "pprof", false, "with --http: serve profiles of the process under /debug/pprof/, with --auth to administrators")
	f.BoolVar(&o.BypassScheduler, "bypass-scheduler", true, "read and write the TCP sockets for gRPC and text by direct system calls, "+
		"which takes less CPU time with many short tasks; Linux only")
	f.BoolVar(&o.RPC.Channelz, "channelz", false, "serve grpc.channelz.v1, which shows connections and sockets, to administrators")
	f.BoolVar(&o.methods, "rpc", true, "pass calls to gRPC services on to the workers that offer them (docs/guides/services.md)")
	f.DurationVar(&o.API.RememberMethods, "rpc-remember", defaults.API.RememberMethods, "how long calls to a method, or to an HTTP server, still wait for a worker after the last one has left; 0: not at all")
	flagunit.Size(f, &o.RPC.MaxDescriptorBytes, "rpc-descriptor-bytes", defaults.RPC.MaxDescriptorBytes, "bytes of workers' descriptors that are kept for reflection; 0: none")
	f.IntVar(&o.Dispatch.Balance.MaxMeasured, "metrics-functions", defaults.Dispatch.Balance.MaxMeasured, "how many functions have metrics of their own; the others share _other")
	f.IntVar(&o.MeasuredSchedules, "metrics-schedules", defaults.MeasuredSchedules, "how many schedules have metrics of their own; the others share _other")
	f.StringVar(&o.Auth, "auth", "", "YAML file with the rights of each principal (see docs/operate/auth.md), read again when it changes; without it, everyone may do everything")
	f.StringVar(&o.LegacyPrincipal, "legacy-principal", defaults.LegacyPrincipal, "with --auth: the principal that the text ports act for")
	f.DurationVar(&o.ShutdownDelay, "shutdown-delay", 0,
		"how long to keep serving after SIGTERM while health checks fail, so that a proxy moves on; "+
			"open HTTP connections then get up to as long again, before the drain begins")
	f.DurationVar(&o.DrainTimeout, "drain-timeout", defaults.DrainTimeout, "how long running tasks may take after SIGTERM; those that survive a restart are not waited for")
	o.ready.AddFlag(f)
	f.BoolVar(&o.LocalHealth, "local-health", false, "answer 'client health --local' from this container without TLS or a token, by a socket that needs no port or file; Linux only")

	o.addMemoryFlags(f)
	d := &o.Dispatch
	o.addStoreFlags(f, config)
	o.addClusterFlags(f)
	o.addOutboxFlag(f)
	o.addBlobFlags(f)
	o.addScheduleFlags(f, config)
	flagunit.Size(f, &o.Disk.MinFree, "store-min-free", defaults.Disk.MinFree, "free bytes on the disk below which new durable tasks are refused; existing ones continue")
	flagunit.Size(f, &o.Disk.StopFree, "store-stop-free", 0, "free bytes on the disk below which no durable task starts and results wait; tasks are still deleted; 0 is a quarter of --store-min-free")
	f.DurationVar(&d.StoreLimit, "store-limit", defaults.Dispatch.StoreLimit, "how long one write to the store may take before the store counts as failing, and how long a stop waits for it")
	f.DurationVar(&d.StoreCheck, "store-check", defaults.Dispatch.StoreCheck, "how often an idle store is checked by a small write")
	f.IntVar(&o.Disk.Checkpoints, "checkpoints", defaults.Disk.Checkpoints, "checkpoints of the store that are kept; making another removes the oldest (see 'client store checkpoint')")
	f.DurationVar(&o.Disk.CheckpointLimit, "checkpoint-limit", defaults.Disk.CheckpointLimit, "how long making a checkpoint may take")
	f.DurationVar(&d.ReadLimit, "store-read-limit", defaults.Dispatch.ReadLimit, "how long reading a durable task's payload may take before the task goes back to its queue")
	f.IntVar(&d.MaxReads, "store-reads", 0, "payloads that are read from the store at a time; 0: by --memory, up to 32")
	f.DurationVar(&d.DefaultTTL, "default-ttl", defaults.Dispatch.DefaultTTL, "time limit of a durable task that sets none")
	f.DurationVar(&d.MaxTTL, "max-ttl", defaults.Dispatch.MaxTTL, "longest time limit that a durable task may set, and how far ahead it may be scheduled")
	f.DurationVar(&d.DefaultRetention, "default-retention", 0, "how long the outcome of a durable task is kept if the task sets no time; 0: 24h, and 7d if it fails or expires")
	f.DurationVar(&d.Balance.FailedRetention, "failed-retention", 0, "how long a failed or expired durable task is kept at least, if it sets no such time; 0: its retention, or 7d if none is set")
	f.DurationVar(&d.MaxRetention, "max-retention", defaults.Dispatch.MaxRetention, "longest retention that a durable task may set")
	f.DurationVar(&d.ClaimWindow, "claim-window", defaults.Dispatch.ClaimWindow, "how long a running job waits for its worker to reconnect, after the connection broke or the balancer stopped")
	f.DurationVar(&d.WorkerWait, "worker-wait", 11*time.Second, "how long after the start a task that fails fast still waits for a worker to reconnect; at most 2s with a new store; 0: not at all")
	f.DurationVar(&d.ExpiryGrace, "expiry-grace", defaults.Dispatch.ExpiryGrace, "how long a durable task may still run if it expired while no balancer was running; 0: not at all")
	f.DurationVar(&d.DefaultTimeout, "default-timeout", defaults.Dispatch.DefaultTimeout, "time limit of a submitted task that sets none")
	f.DurationVar(&d.MaxTimeout, "max-timeout", defaults.Dispatch.MaxTimeout, "longest time limit that a submitted task may set")
	flagunit.Size(f, &d.MaxPayload, "max-payload", defaults.Dispatch.MaxPayload, "bytes in a payload or result")
	flagunit.Size(f, &o.API.MaxMessage, "max-message", 0, "largest message from a peer, in bytes; a larger one ends its call or stream; 0 is 4 times --max-payload, and at least 16 MiB")
	f.IntVar(&d.DefaultMaxAttempts, "max-attempts", defaults.Dispatch.DefaultMaxAttempts, "attempts of a task that fails and asks for a retry, if it sets no number")
	f.DurationVar(&d.Heartbeat, "heartbeat", defaults.Dispatch.Heartbeat, "interval of heartbeats on the streams of workers and clients; a worker that misses three is lost")
	f.DurationVar(&d.SendLimit, "send-limit", defaults.Dispatch.SendLimit,
		"how long a peer may read none of the sent data")
	b := &d.Balance
	f.DurationVar(&d.ReconnectWindow, "reconnect-window", defaults.Dispatch.ReconnectWindow, "how long the calls of a worker whose connection broke wait for it to reconnect; 0: neither calls nor jobs wait")
	f.IntVar(&b.MaxLost, "max-lost", defaults.Dispatch.Balance.MaxLost, "lost workers after which a submitted task has failed")
	f.IntVar(&b.MaxLostDurable, "max-lost-durable", defaults.Dispatch.Balance.MaxLostDurable, "lost workers after which a durable task has failed")
	f.IntVar(&b.MaxQueuedTasks, "max-queued-tasks", defaults.Dispatch.Balance.MaxQueuedTasks, "queued tasks in total")
	f.IntVar(&b.MaxFunctionQueuedTasks, "max-function-queued-tasks", defaults.Dispatch.Balance.MaxFunctionQueuedTasks, "queued tasks of one function")
	flagunit.Size(f, &b.MaxFunctionQueuedBytes, "max-function-queued-bytes", 0, "bytes of queued tasks of one function; 0: by --memory, up to 256 MiB")
	f.IntVar(&b.MaxKeys, "max-function-keys", defaults.Dispatch.Balance.MaxKeys, "keys of one function that are in use at a time")
	f.StringVar(&o.Functions, "functions", "", "YAML `FILE` with limits per function and per key (see docs/guides/concurrency.md), read again when it changes")
	cli.PreferVariable(f, "functions", "REPARTO_FUNCTIONS_FILE")
	config.Include("auth", server.CheckAuth)
	config.Include("functions", server.CheckFunctions)
	flagunit.Size(f, &b.MaxBytes, "max-bytes", 0, "bytes of all queued and running tasks; 0: by --memory, up to 1 GiB")
	f.IntVar(&b.MaxDurableTasks, "max-durable-tasks", 0, "durable tasks without an outcome; 0: as many as the disk takes, or by --memory in a store without cold tasks")
	flagunit.Size(f, &b.MaxResident, "max-resident", 0, "bytes of durable tasks' payloads in memory; others are read from disk when they are assigned; 0: by --memory, up to 32 MiB")
	f.DurationVar(&b.FitWait, "fit-wait", defaults.Dispatch.Balance.FitWait, "how long a task too large for all workers waits for one that accepts it, since the last left; 0: not at all")
	f.IntVar(&b.SubmitShare, "submit-share", defaults.Dispatch.Balance.SubmitShare, "percentage of assignments for submitted tasks while durable ones wait too; 0: the oldest task goes first")
	f.BoolVar(&o.reorderOverloaded, "reorder-overloaded", true,
		"start the newest calls of a function first while its older ones keep timing out (docs/guides/balancing.md)")
	f.BoolVar(&o.avoidFailingWorkers, "avoid-failing-workers", true,
		"give fewer tasks to a worker after five errors or timeouts in a row (docs/guides/balancing.md)")
	f.DurationVar(&b.Aging, "priority-aging", defaults.Dispatch.Balance.Aging, "the waiting time that makes up for one step of priority")
	f.DurationVar(&b.Backoff, "backoff", defaults.Dispatch.Balance.Backoff, "wait before the next attempt after the first that failed; it doubles with each further one")
	f.DurationVar(&b.MaxBackoff, "max-backoff", defaults.Dispatch.Balance.MaxBackoff, "longest such wait")
	f.DurationVar(&b.KeepFor, "keep-outcomes", defaults.Dispatch.Balance.KeepFor, "how long the outcome of a submitted task is kept if the client chose its id")
	flagunit.Size(f, &b.MaxKeptBytes, "max-kept-bytes", 0, "bytes of the outcomes that --keep-outcomes keeps; beyond it, the oldest are dropped; 0: by --memory, up to 64 MiB")
	f.IntVar(&o.RPC.MaxInFlight, "max-in-flight", defaults.RPC.MaxInFlight, "tasks without an outcome on one client stream")
	flagunit.Size(f, &d.Output.MaxTask, "max-task-output", defaults.Dispatch.Output.MaxTask, "bytes of its newest data, log lines and progress that an enqueued task keeps; 16 KiB to 64 MiB")
	flagunit.Size(f, &d.Output.MaxMemory, "max-output-bytes", 0, "bytes of all tasks' output that may wait for the store and for readers; further items are dropped; 0: by --memory, up to 128 MiB")
	flagunit.Size(f, &o.RPC.MaxOutbox, "max-outbox", 0, "bytes of outcomes that may wait for a client that reads slowly; 0: by --memory, up to 256 MiB")
	f.DurationVar(&o.API.TextPeersFor, "text-peers-for", defaults.API.TextPeersFor, "how long addresses that used the text protocol are listed by 'client legacy' after they were last seen")
	addLimits(f, &o.API)
	f.IntVar(&o.RPC.MaxStreams, "max-streams", 0, "calls that one connection may have open; 0: by --memory, up to 16,384")
	o.log = cli.AddLogFlags(f, slog.LevelInfo)
	o.log.AddRateFlag(f)
}

// addLimits defines the limits for one principal and one address. For some of them, 0
// means no limit, for others a default; see their help.
func addLimits(f *pflag.FlagSet, o *api.Options) {
	p, a := &o.PrincipalLimits, &o.AddressLimits
	f.IntVar(&p.TasksInFlight, "principal-tasks", 0, "with --auth: tasks without an outcome that a principal may have; 0 is half of --max-queued-tasks")
	flagunit.Size(f, &p.QueuedBytes, "principal-bytes", 0, "with --auth: bytes in them; 0 is half of --max-bytes")
	flagunit.Size(f, &p.BlobBytes, "principal-blob-bytes", 0, "with --auth and --blobs: bytes that a principal may have in the blob store; 0 is no limit")
	flagunit.Rate(f, &p.TasksPerSecond, "principal-rate", 0, "with --auth: tasks a second from one principal; 0 is no limit")
	f.IntVar(&p.Burst, "principal-burst", 0, "tasks that it may bring at once; 0 is a second's worth")
	f.IntVar(&p.Streams, "principal-streams", admission.DefaultStreams, "with --auth: streams that a principal may have open; 0 is no limit")
	f.IntVar(&p.Connections, "principal-connections", admission.DefaultConnections, "with --auth: connections that a principal may call on at a time; 0 is no limit")
	f.IntVar(&a.Connections, "address-connections", admission.DefaultConnections, "connections from one address to the gRPC port, and as many to the HTTP port; 0 is no limit (all peers of a proxy have one address)")
	f.IntVar(&a.Streams, "address-streams", admission.DefaultStreams, "streams from one address: one for each worker, and for each client of an SDK; 0 is no limit")
	f.IntVar(&a.TasksInFlight, "address-tasks", 0, "tasks that calls from one address may wait for; 0 is no limit")
	flagunit.Size(f, &a.QueuedBytes, "address-bytes", 0, "bytes in them; 0 is no limit")
	flagunit.Rate(f, &a.TasksPerSecond, "address-rate", 0, "tasks a second from one address; 0 is no limit")
	f.IntVar(&a.Burst, "address-burst", 0, "tasks that one address may bring at once; 0 is a second's worth")
}
