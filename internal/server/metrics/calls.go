package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// calls counts gRPC calls under the names of go-grpc-middleware's Prometheus provider. calls looks up the series of a
// method once, while the provider looks up five for each call, and one for each message of a stream.
type calls struct {
	started, handled, received, sent *prometheus.CounterVec
	seconds                          *prometheus.HistogramVec
	// methods maps a methodName to its *methodCalls. The map is bounded, since the methods of workers share one name.
	methods sync.Map
}

type methodName struct{ service, method string }

func newCalls(registry prometheus.Registerer) *calls {
	labels := []string{"grpc_type", "grpc_service", "grpc_method"}
	counter := func(name, help string, more ...string) *prometheus.CounterVec {
		opts := prometheus.CounterOpts{Name: "grpc_server_" + name + "_total", Help: help}
		return prometheus.NewCounterVec(opts, append(more, labels...))
	}
	c := &calls{
		started: counter("started", "Calls that began. Calls to the services of workers share the service _workers; "+
			"the metrics of functions count them by method."),
		handled: counter("handled", "Calls that ended, by code.", "grpc_code"),
		received: counter("msg_received", "Messages that were received. A busy client in Go or TypeScript enqueues "+
			"on EnqueueStream, where its requests count as messages."),
		sent: counter("msg_sent", "Messages that were sent."),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "grpc_server_handling_seconds", Help: "How long calls took.", Buckets: prometheus.DefBuckets,
			NativeHistogramBucketFactor: nativeFactor, NativeHistogramMaxBucketNumber: nativeBuckets,
		}, labels),
	}
	registry.MustRegister(c.started, c.handled, c.received, c.sent, c.seconds)
	return c
}

// ServerReporter implements interceptors.ServerReportable.
func (c *calls) ServerReporter(ctx context.Context, call interceptors.CallMeta) (interceptors.Reporter, context.Context) {
	name := methodName{call.Service, call.Method}
	found, ok := c.methods.Load(name)
	if !ok {
		found, _ = c.methods.LoadOrStore(name, c.seriesOf(call))
	}
	m := found.(*methodCalls)
	m.started.Inc()
	return m, ctx
}

func (c *calls) seriesOf(call interceptors.CallMeta) *methodCalls {
	l := prometheus.Labels{"grpc_type": string(call.Typ), "grpc_service": call.Service, "grpc_method": call.Method}
	handled := c.handled.MustCurryWith(l)
	return &methodCalls{
		started: c.started.With(l), received: c.received.With(l), sent: c.sent.With(l), seconds: c.seconds.With(l),
		handled: handled, succeeded: handled.WithLabelValues(codes.OK.String()),
	}
}

// methodCalls holds the series of one method. It is the interceptors.Reporter of all its calls.
type methodCalls struct {
	started, received, sent, succeeded prometheus.Counter
	handled                            *prometheus.CounterVec // by code
	seconds                            prometheus.Observer
}

func (m *methodCalls) PostCall(err error, took time.Duration) {
	m.seconds.Observe(took.Seconds())
	if err == nil {
		m.succeeded.Inc()
		return
	}
	s, ok := status.FromError(err)
	if !ok {
		s = status.FromContextError(err)
	}
	m.handled.WithLabelValues(s.Code().String()).Inc()
}

func (m *methodCalls) PostMsgSend(_ any, err error, _ time.Duration) {
	if err == nil {
		m.sent.Inc()
	}
}

func (m *methodCalls) PostMsgReceive(_ any, err error, _ time.Duration) {
	if err == nil {
		m.received.Inc()
	}
}
