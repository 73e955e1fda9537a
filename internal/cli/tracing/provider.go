// Package tracing exports the spans of a command to an OpenTelemetry collector.
//
//	p, err := tracing.Open(ctx, tracing.Options{Service: "reparto-balancer"})
//	defer p.Close()                    // p is nil if tracing is off, and still usable
//	client.WithTracerProvider(p.Tracers())
package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"reparto/internal/host/smallfile"
)

// Options configures a Provider. All other settings come from the standard OpenTelemetry
// environment variables.
type Options struct {
	// Service is the default for OTEL_SERVICE_NAME, e.g. "reparto-balancer".
	Service string
	// Version is the version of the command.
	Version string
	// Log receives a warning when spans are lost, at most once a minute. Default: none.
	Log *slog.Logger
}

// Provider exports spans to a collector, in batches and from its own goroutine. Spans are
// dropped if its queue is full (by default at 2,048 spans), so the collector never delays
// the program. A nil Provider creates no spans.
type Provider struct {
	sdk *sdk.TracerProvider
	log *slog.Logger
}

// closeTimeout limits the duration of Close.
const closeTimeout = 5 * time.Second

// retries end within closeTimeout, so that a short command logs why its spans were lost. By default, the exporters
// would wait 5 s before their first retry.
var retries = otlptracehttp.RetryConfig{
	Enabled: true, InitialInterval: 250 * time.Millisecond, MaxInterval: time.Second, MaxElapsedTime: 2 * time.Second,
}

// Open creates a Provider from the environment variables. It returns nil and no error if
// they do not enable tracing. It does not wait for the collector. An error names the
// invalid variable.
func Open(ctx context.Context, o Options) (*Provider, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if !enabled(o.Log) {
		return nil, nil
	}
	exporter, err := newExporter(ctx, o.Log)
	if err != nil {
		return nil, err
	}
	errorLog := rate.Sometimes{First: 10, Interval: time.Minute}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { // receives the SDK's errors about its variables
		errorLog.Do(func() { o.Log.Warn("traces", "error", err) })
	}))
	attributes := []attribute.KeyValue{attribute.String("service.name", o.Service)}
	if o.Version != "" {
		attributes = append(attributes, attribute.String("service.version", o.Version))
	}
	about, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithHost(),
		resource.WithAttributes(attributes...), resource.WithFromEnv()) // last, so that the environment overrides the other attributes
	if err != nil {
		o.Log.Warn("traces tell less than they should of where they come from", "error", err)
	}
	provider := sdk.NewTracerProvider(sdk.WithResource(about), sdk.WithBatcher(newCountingExporter(exporter, o.Log)))
	return &Provider{sdk: provider, log: o.Log}, nil
}

// enabled reports whether the environment enables tracing. As OpenTelemetry specifies, it warns
// of an unknown exporter and ignores it: the variable may be meant for other programs.
func enabled(log *slog.Logger) bool {
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") {
		return false
	}
	var otlp, none bool
	for name := range strings.SplitSeq(os.Getenv("OTEL_TRACES_EXPORTER"), ",") {
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "otlp":
			otlp = true
		case "none":
			none = true
		case "":
		default:
			log.Warn("an exporter in OTEL_TRACES_EXPORTER is not supported, and is ignored; give otlp or none", "exporter", name)
		}
	}
	return !none && (otlp || os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" || os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") != "")
}

// newExporter creates an exporter for the protocol given in the environment. The
// exporters read all other settings there themselves: endpoint, headers, certificates and
// time limits.
func newExporter(ctx context.Context, log *slog.Logger) (sdk.SpanExporter, error) {
	protocol := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"), "http/protobuf")
	if err := checkFiles(); err != nil {
		return nil, err
	}
	switch strings.ToLower(strings.TrimSpace(protocol)) {
	case "grpc":
		return otlptracegrpc.New(ctx, otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig(retries)))
	case "http/protobuf":
	default:
		log.Warn("OTEL_EXPORTER_OTLP_PROTOCOL is not supported, so traces are sent by http/protobuf; give that or grpc", "protocol", protocol)
	}
	return otlptracehttp.New(ctx, otlptracehttp.WithRetry(retries))
}

// checkFiles checks the files that the exporters will read, because they read them
// without a size limit.
func checkFiles() error {
	for _, prefix := range []string{"OTEL_EXPORTER_OTLP_", "OTEL_EXPORTER_OTLP_TRACES_"} {
		for _, file := range []string{"CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"} {
			name := os.Getenv(prefix + file)
			if name == "" {
				continue
			}
			// The exporter reads the file again, which does not work with a pipe.
			if _, err := smallfile.ReadAgain(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s%s: %w", prefix, file, err)
			}
		}
	}
	return nil
}

// Tracers returns a provider for spans; nil if tracing is off.
func (p *Provider) Tracers() trace.TracerProvider {
	if p == nil {
		return nil
	}
	return p.sdk
}

// Close exports the remaining spans. It blocks for at most 5 s.
func (p *Provider) Close() {
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	// countingExporter has already logged failed exports.
	if err := p.sdk.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
		p.log.Warn("the collector did not take the last traces in time", "within", closeTimeout)
	}
}
