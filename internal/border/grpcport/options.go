package grpcport

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"reparto/internal/border/grpcport/descriptors"
	"reparto/internal/engine/dispatch"
)

// Options configures a Server. A number that is zero or negative has the value of
// DefaultOptions.
type Options struct {
	// MaxInFlight is the maximum number of unfinished tasks of one SubmitStream. At the
	// limit the server stops reading from the stream.
	MaxInFlight int
	// MaxOutbox is how many bytes of outcomes may wait for a slow client before its
	// stream is ended.
	MaxOutbox int
	// Window is the flow-control window of a stream: how many bytes a peer may send
	// before the server has read them.
	Window int
	// IntakeLimit is the heap size, in bytes, above which messages larger than Window
	// wait before they are received. Default: no limit.
	IntakeLimit int
	// RegisterLimit is how long a Work stream may take to register.
	RegisterLimit time.Duration
	// AwaitClaimed delays a registration until the backend has the tasks that it claims. An error refuses the
	// registration. Default: there is no delay.
	AwaitClaimed func(context.Context, *dispatch.Registration) error
	// DrainTimeout is how long the context of Drain lasts. From then on, no relayed call stays open for longer.
	DrainTimeout time.Duration
	// MinPing is the shortest interval at which a peer may send pings. A peer that sends
	// them more often is disconnected.
	MinPing time.Duration
	// Workers is the number of goroutines kept ready for calls.
	Workers int
	// Credentials enable TLS. Default: none; connections are not encrypted.
	Credentials credentials.TransportCredentials
	// HandshakeLimit is how long a peer may take from connecting to the end of its
	// handshake, with or without TLS.
	HandshakeLimit time.Duration
	// MaxStreams is the maximum number of open calls per connection.
	MaxStreams int
	// UnaryInterceptors and StreamInterceptors run before calls are admitted, e.g. to
	// count all of them.
	// The request of a unary call is not read yet, so its interceptors do not get it.
	UnaryInterceptors  []grpc.UnaryServerInterceptor
	StreamInterceptors []grpc.StreamServerInterceptor
	// Channelz serves grpc.channelz.v1.Channelz, which shows connections and sockets to
	// administrators. Default: not served.
	Channelz bool
	// MaxDescriptorBytes limits the different descriptors of all workers together. Reflection
	// omits those that do not fit.
	MaxDescriptorBytes int
	// Descriptors holds what reflection serves, if others use it too. Then MaxDescriptorBytes has no
	// effect. Default: a Registry of its own.
	Descriptors *descriptors.Registry
	// Log receives warnings for operators, and a line per call at level debug. Default:
	// none.
	Log *slog.Logger
}

// DefaultOptions returns the defaults.
func DefaultOptions() Options {
	return Options{
		MaxInFlight: 65536, MaxOutbox: 256 << 20, Window: 1 << 20, Workers: 1024, MaxStreams: 16384, MaxDescriptorBytes: 16 << 20,
		RegisterLimit: 10 * time.Second, HandshakeLimit: 10 * time.Second, MinPing: 10 * time.Second,
		DrainTimeout: 30 * time.Second,
	}
}

func (o Options) withDefaults() Options {
	d := DefaultOptions()
	orDefault(&o.MaxInFlight, d.MaxInFlight)
	orDefault(&o.MaxOutbox, d.MaxOutbox)
	orDefault(&o.Window, d.Window)
	orDefault(&o.Workers, d.Workers)
	orDefault(&o.MaxStreams, d.MaxStreams)
	orDefault(&o.MaxDescriptorBytes, d.MaxDescriptorBytes)
	orDefault(&o.RegisterLimit, d.RegisterLimit)
	orDefault(&o.HandshakeLimit, d.HandshakeLimit)
	orDefault(&o.DrainTimeout, d.DrainTimeout)
	orDefault(&o.MinPing, d.MinPing)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

func orDefault[T int | time.Duration](v *T, d T) {
	if *v <= 0 {
		*v = d
	}
}
