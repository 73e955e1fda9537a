package grpcport

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
	"reparto/internal/engine/scheduler"
	"reparto/internal/wire/feature"
)

// Envelope is an upper bound for the size of a message without its payload, in bytes. It
// holds for tasks, results and registrations.
const Envelope = 64 << 10

// Options configures a Server. A field that is zero or negative has its default.
type Options struct {
	// MaxMessage is the maximum size of a message on the wire, in bytes. It must exceed
	// the payload limit by at least Envelope, so that the balancer can refuse a payload
	// that is too large; above MaxMessage the transport ends the call. Default: 4 times
	// the payload limit, at least 16 MiB.
	MaxMessage int
	// MaxInFlight is the maximum number of unfinished tasks of one SubmitStream. At the
	// limit the server stops reading from the stream. Default: 65,536.
	MaxInFlight int
	// MaxOutbox is how many bytes of outcomes may wait for a slow client before its
	// stream is ended. Default: 256 MiB.
	MaxOutbox int
	// MaxEnqueueBytes limits the bytes of tasks in Enqueue calls that wait for the disk.
	// A call above the limit is refused, unless it is the only one. Default: 256 MiB.
	MaxEnqueueBytes int
	// Window is the flow-control window of a stream: how many bytes a peer may send
	// before the server has read them. Default: 1 MiB.
	Window int
	// IntakeLimit is the heap size, in bytes, above which messages larger than Window
	// wait before they are received. Default: no limit.
	IntakeLimit int
	// RegisterLimit is how long a Work stream may take to register. Default: 10 s.
	RegisterLimit time.Duration
	// MinPing is the shortest interval at which a peer may send pings. A peer that sends
	// them more often is disconnected. Default: 10 s.
	MinPing time.Duration
	// Workers is the number of goroutines kept ready for calls. Default: 1,024.
	Workers int
	// Credentials enable TLS. Default: none; connections are not encrypted.
	Credentials credentials.TransportCredentials
	// HandshakeLimit is how long a peer may take from connecting to the end of its
	// handshake, with or without TLS. Default: 10 s.
	HandshakeLimit time.Duration
	// Auth holds the principals and their rights. The caller must run and close it.
	// Default: callers are not identified and may do everything.
	Auth *auth.Directory
	// LocalPrincipal is the principal of calls within the process, through api.Local.
	// Default: none; with Auth such calls are refused.
	LocalPrincipal string
	// PrincipalLimits apply to each principal without limits of its own in Auth. Default
	// for tasks in flight and their bytes: half of the backend's MaxQueuedTasks and
	// MaxBytes.
	PrincipalLimits admission.Limits
	// AddressLimits apply to each remote address. All peers behind one proxy share an
	// address. Default: none.
	AddressLimits admission.Limits
	// MaxStreams is the maximum number of open calls per connection. Default: 16,384.
	MaxStreams int
	// TextPeersFor is the retention of the text-peer inventory. Default: 7 days.
	TextPeersFor time.Duration
	// UnaryInterceptors and StreamInterceptors run before calls are admitted, e.g. to
	// count all of them.
	// The request of a unary call is not read yet, so its interceptors do not get it.
	UnaryInterceptors  []grpc.UnaryServerInterceptor
	StreamInterceptors []grpc.StreamServerInterceptor
	// Checkpoint copies the store of durable tasks into a directory and returns its path.
	// Default: CreateCheckpoint is refused.
	Checkpoint func(context.Context) (directory string, err error)
	// Nodes returns the balancers that share the store. Default: none.
	Nodes func() []dispatch.NodeInfo
	// LinkError returns why no tasks can be exchanged with other balancers, or nil. Default:
	// nil.
	LinkError func() error
	// ClusterLoad is described in api.Options. Default: the numbers are the balancer's own.
	ClusterLoad func(ctx context.Context, after string, limit int) dispatch.ClusterLoad
	// Features is described in api.Options.
	Features func() feature.Set
	// Payloads gives access to payloads and results in a blob store. Default: there is none.
	Payloads *payloads.Payloads
	// Scheduler configures the schedules; see api.Services.Scheduler.
	Scheduler scheduler.Options
	// Settings returns the configuration in force, for GetSettings. Default: none is reported.
	Settings func() []api.Setting
	// Channelz serves grpc.channelz.v1.Channelz, which shows connections and sockets to
	// administrators. Default: not served.
	Channelz bool
	// BypassScheduler makes connections read and write as internal/host/rawsocket does, which
	// saves CPU time with many short tasks. Linux only. Default: off.
	BypassScheduler bool
	// NoMethods refuses calls to the gRPC methods of workers. Default: they become tasks.
	NoMethods bool
	// RememberMethods is how long calls to a method still wait for a worker after the last one
	// has left. Default: 5 minutes.
	RememberMethods time.Duration
	// MaxDescriptorBytes limits the different descriptors of all workers together. Reflection
	// omits those that do not fit. Default: 16 MiB.
	MaxDescriptorBytes int
	// Version is reported by GetServerInfo.
	Version string
	// Log receives warnings for operators, and a line per call at level debug. Default:
	// none.
	Log *slog.Logger
}

// services returns the options of the unary calls.
func (o *Options) services() api.Options {
	return api.Options{
		NoMethods: o.NoMethods, RememberMethods: o.RememberMethods,
		MaxMessage: o.MaxMessage, MaxEnqueueBytes: o.MaxEnqueueBytes, TextPeersFor: o.TextPeersFor, Scheduler: o.Scheduler,
		Directory: o.Auth, LocalPrincipal: o.LocalPrincipal, PrincipalLimits: o.PrincipalLimits, AddressLimits: o.AddressLimits,
		Checkpoint: o.Checkpoint, Nodes: o.Nodes, LinkError: o.LinkError, ClusterLoad: o.ClusterLoad, Features: o.Features, Settings: o.Settings, Payloads: o.Payloads, Version: o.Version, Log: o.Log,
	}
}

func (o Options) withDefaults(maxPayload int) Options {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&o.MaxMessage, max(4*maxPayload, 16<<20))
	def(&o.MaxInFlight, 65536)
	def(&o.MaxOutbox, 256<<20)
	def(&o.MaxEnqueueBytes, 256<<20)
	def(&o.Window, 1<<20)
	def(&o.Workers, 1024)
	def(&o.MaxStreams, 16384)
	def(&o.MaxDescriptorBytes, 16<<20)
	if o.RememberMethods <= 0 {
		o.RememberMethods = 5 * time.Minute
	}
	if o.RegisterLimit <= 0 {
		o.RegisterLimit = 10 * time.Second
	}
	if o.HandshakeLimit <= 0 {
		o.HandshakeLimit = 10 * time.Second
	}
	if o.TextPeersFor <= 0 {
		o.TextPeersFor = 7 * 24 * time.Hour
	}
	if o.MinPing <= 0 {
		o.MinPing = 10 * time.Second
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}
