// Package auth identifies callers and holds their permissions. Both come from a file
// that may change while it is in use.
//
//	d, err := auth.Open("auth.yaml", auth.Options{})
//	go d.Run(ctx)                              // picks up changes, fetches keys
//	changed := d.Changed()                     // before Identify, to miss no change
//	caller, err := d.Identify(ctx, credentials)   // for each call
//	if !caller.Principal.MaySubmit("sum") { … }
//	<-changed                                  // identify the callers of open calls again
//
// docs/operate/auth.md describes the file, with examples.
package auth

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"reparto/gen/reason"
	"reparto/internal/host/smallfile"
)

// Credentials are what a caller sends. A local name takes precedence over a token, and
// a token over a certificate. If the one that takes precedence is invalid, the caller
// is refused: the others are not tried.
type Credentials struct {
	// Token is the token of "authorization: Bearer TOKEN"; empty: none.
	Token string
	// Certificate is a client certificate that TLS has verified; nil: none.
	Certificate *x509.Certificate
	// Local names a principal of this process. Only this program's own code sets it.
	Local string
}

// Identity is an identified caller. Its credentials are valid until Expires; zero means
// that they do not expire.
type Identity struct {
	Principal *Principal
	// User is the name of an end user, such as app/alice; empty for all other callers.
	User string
	// Member names a caller that has its principal by a group, such as approvers/alice; empty for all others.
	Member  string
	Expires time.Time
}

// Reasons for refusing a caller's credentials.
const (
	NoCredentials     = string(reason.NoCredentials)
	BadToken          = string(reason.BadToken)
	TokenExpired      = string(reason.TokenExpired)
	BadCertificate    = string(reason.BadCertificate)
	UnknownPrincipal  = string(reason.UnknownPrincipal)
	IssuerUnreachable = string(reason.IssuerUnreachable)
)

// Error reports why a caller could not be identified. Its message may be sent to the
// caller and contains no token. Only after IssuerUnreachable can a retry succeed.
type Error struct{ Reason, Message string }

func (e *Error) Error() string { return e.Message }

func refuse(reason, format string, args ...any) (Identity, error) {
	return Identity{}, &Error{reason, fmt.Sprintf(format, args...)}
}

// Options of a Directory. The zero value of each field means its default.
type Options struct {
	// Interval is the time between two checks of the files. Default 500 ms; not
	// negative. A change takes effect once two checks in a row have seen it, so that a
	// file is not used while it is being written.
	Interval time.Duration
	// Log receives changes, files that can't be used and keys that can't be fetched.
	// Default: no log.
	Log *slog.Logger
}

func (o *Options) validate() error {
	if o.Interval < 0 {
		return fmt.Errorf("auth: Interval is %v; give more than 0, or 0 for 500ms", o.Interval)
	}
	if o.Interval == 0 {
		o.Interval = 500 * time.Millisecond
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Directory holds the principals of a file. All methods except Run may be called
// concurrently.
type Directory struct {
	path string
	opt  Options

	state  atomic.Pointer[state] // in force
	flight singleflight.Group    // fetches, by URL
	client *http.Client          // fetches keys

	mu      sync.Mutex          // held while the state is replaced
	fetches map[string]*fetched // by URL; entries are never removed

	files smallfile.Watcher // used only by Run
}

// state holds the rules in force at one time. Only its cache changes; the rest is
// immutable.
type state struct {
	*rules
	cache   *cache        // of verified JWTs
	changed chan struct{} // closed when another state is in force
}

// Open reads and checks the file and the key files it names. It fetches no keys from
// URLs; Run does. The error names the file, the line and the field.
func Open(path string, o Options) (*Directory, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	d := &Directory{path: path, opt: o, client: newClient(), fetches: map[string]*fetched{}}
	r, seen, err := read(path, nil)
	if err != nil {
		return nil, err
	}
	d.files = smallfile.Watcher{Known: seen, Read: readFile}
	for file := range seen { // they hold hashes and public keys: no secrets, but they control access
		smallfile.CheckTrusted(o.Log, file)
	}
	d.state.Store(newState(r))
	return d, nil
}

func newState(r *rules) *state {
	return &state{rules: r, cache: newCache(), changed: make(chan struct{})}
}

// Changed returns a channel that is closed when the next change of the file or of an
// issuer's keys has taken effect. Call it before Identify to miss no change.
func (d *Directory) Changed() <-chan struct{} { return d.state.Load().changed }

// Principal returns the principal with this name, or nil if there is none.
func (d *Directory) Principal(name string) *Principal { return d.state.Load().byName[name] }

// Principals returns all principals by name. The caller owns the map.
func (d *Directory) Principals() map[string]*Principal { return maps.Clone(d.state.Load().byName) }

// Identify returns the principal that the credentials belong to. It blocks only to
// fetch the keys of a JWT's issuer, for at most 5 s. The error is an *Error if the
// credentials are refused, or ctx's error if ctx ended during the fetch.
func (d *Directory) Identify(ctx context.Context, c Credentials) (Identity, error) {
	return d.identify(ctx, time.Now(), c)
}

func (d *Directory) identify(ctx context.Context, now time.Time, c Credentials) (Identity, error) {
	s := d.state.Load()
	switch {
	case c.Local != "":
		if p := s.byName[c.Local]; p != nil {
			return Identity{Principal: p}, nil
		}
		return refuse(UnknownPrincipal, "no principal is named %.128q", c.Local)
	case c.Token == "" && c.Certificate == nil:
		return refuse(NoCredentials, "no credentials came with the call; send a token as \"authorization: Bearer TOKEN\" "+
			"or \"%s: Bearer TOKEN\", or use a client certificate", Header)
	case c.Token == "":
		return s.byCertificate(now, c.Certificate)
	case !looksLikeJWT(c.Token):
		return s.byToken(now, c.Token)
	}
	return d.byJWT(ctx, now, c.Token)
}

func looksLikeJWT(token string) bool {
	return !strings.HasPrefix(token, tokenPrefix) && strings.Count(token, ".") == 2
}
