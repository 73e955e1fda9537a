// Package doctor examines the path from a client or worker to a balancer, including any
// proxies, and reports faults and their remedies.
//
//	report, err := doctor.Examine(ctx, doctor.Options{Target: target, Dial: dial}, print)
//
// An examination leaves no task, worker or pause behind. The tasks it submits are
// refused because they name no function, and the balancer counts no refusal for them. The worker it registers offers a function with
// a random name, and leaves again.
package doctor

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// Status is the result of a check.
type Status string

// Results of a check. Skip means that the check was not made; Finding.Said gives the
// reason.
const (
	OK   Status = "ok"
	Warn Status = "warn"
	Fail Status = "FAIL"
	Skip Status = "skip"
)

// Finding is the result of one check, with its details.
type Finding struct {
	// Check is the name of the check. Names are stable.
	Check  string `json:"check"`
	Status Status `json:"status"`
	// Said describes the finding for people.
	Said string `json:"said"`
	// Do describes the remedy; empty if none is needed.
	Do string `json:"do,omitempty"`
	// Command is the command line that Do leads up to; empty if there is none.
	Command string `json:"-"`
	// Values holds the measurements. Each name includes its unit.
	Values map[string]any `json:"values,omitempty"`
}

// Report holds all findings.
type Report struct {
	Findings []Finding
	// Advice lists changes to proxies' configurations. It covers only the faults found.
	Advice []Advice
	// Reached reports whether a gRPC call was answered, by the balancer or by something
	// in between.
	Reached bool
}

// Failed reports whether any check has failed.
func (r *Report) Failed() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Status == Fail })
}

// Options configure an examination. Target and Dial are required.
type Options struct {
	// Target is the balancer's address in gRPC's form.
	Target string
	// Dial returns a new connection each time. The options in more override its own. It
	// is not called concurrently.
	Dial func(more ...grpc.DialOption) (*grpc.ClientConn, error)
	// Connect opens connections for the checks below gRPC. Default: a net.Dialer.
	Connect func(ctx context.Context, network, address string) (net.Conn, error)
	// Credentials are the credentials that Dial uses; nil: no TLS.
	Credentials credentials.TransportCredentials
	// ServerName is the name that the balancer's certificate must be valid for, if that
	// is not the name that is dialled.
	ServerName string
	// Certificate is the client's own certificate, or nil.
	Certificate *x509.Certificate
	// Timeout limits each call and each connection attempt. Default 10 s.
	Timeout time.Duration
	// ExpiryWarning is the remaining validity of a certificate below which a warning is
	// given. Default 30 days.
	ExpiryWarning time.Duration
	// Idle is the time for which idle streams are held open. 0: they are not tested.
	Idle time.Duration
	// Largest is the size of the largest message to try, in bytes. 0: the balancer's
	// limit; below 0: none is tried.
	Largest int
	// CommandFlags are the flags with which an advised command reaches the balancer.
	CommandFlags []string
	// Now is the clock that the balancer's clock is compared with. Default time.Now.
	Now func() time.Time
}

func (o Options) withDefaults() Options {
	if o.Connect == nil {
		o.Connect = new(net.Dialer).DialContext
	}
	if o.Timeout <= 0 {
		o.Timeout = 10 * time.Second
	}
	if o.ExpiryWarning == 0 {
		o.ExpiryWarning = 30 * 24 * time.Hour
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

// exam is one examination, with the results that later checks need.
type examination struct {
	o      Options
	notify func(Finding)
	report Report

	at          place        // where the balancer listens
	firstConn   net.Conn     // the first connection, for the next check
	http2Answer *http2Answer // the answer over HTTP/2; nil if there was none
	proxy       proxyGuess   // the proxy in between, as far as known
	faults      []fault      // faults that a proxy's configuration can fix

	conn      *grpc.ClientConn
	serverID  string
	info      *pb.GetServerInfoResponse // nil if the balancer did not send it
	clocks    []clockSample             // samples of the balancers' clocks
	limits    *pb.ClientLimits          // nil if the balancer did not send them
	maySubmit bool
	mayWork   bool
}

// Examine makes all checks and calls notify with each finding at once. It blocks for
// Options.Idle plus, if there are no faults, a few seconds. An error comes from ctx or
// from Dial; the report then holds the findings up to that point.
func Examine(ctx context.Context, o Options, notify func(Finding)) (*Report, error) {
	e := &examination{o: o.withDefaults(), notify: notify}
	err := e.examine(metadata.AppendToOutgoingContext(ctx, feature.ProbeHeader, "1"))
	if e.firstConn != nil {
		_ = e.firstConn.Close() // nothing was sent over it
	}
	e.report.Advice = e.advice()
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return &e.report, err
}

func (e *examination) examine(ctx context.Context) (err error) {
	if !e.reach(ctx) || !e.handshake(ctx) {
		return nil
	}
	e.checkHTTP2(ctx)
	if e.conn, err = e.o.Dial(); err != nil {
		return err
	}
	defer func() { _ = e.conn.Close() }() // all calls have ended: an error has no consequences
	if !e.checkBalancer(ctx) {
		return nil
	}
	for _, check := range []func(context.Context){
		e.release, e.health, e.adoption, e.cluster, e.workers, e.problems, e.idleSlots,
		e.rights, e.roundTrip, e.frames, e.clock, e.spread, e.messages, e.volume, e.idle,
	} {
		if ctx.Err() != nil {
			return nil
		}
		check(ctx)
	}
	return nil
}

// found adds a finding to the report and passes it to notify.
func (e *examination) found(f Finding) {
	e.report.Findings = append(e.report.Findings, f)
	e.notify(f)
}

func (e *examination) ok(check, format string, args ...any) {
	e.found(Finding{Check: check, Status: OK, Said: fmt.Sprintf(format, args...)})
}

func (e *examination) skip(check, format string, args ...any) {
	e.found(Finding{Check: check, Status: Skip, Said: fmt.Sprintf(format, args...)})
}

// within returns a context with the time limit for one call.
func (e *examination) within(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, e.o.Timeout)
}

// millis returns milliseconds, for Finding.Values.
func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
