// Package secure provides TLS for listeners and clients, with certificate files that
// may be replaced while they are in use. It also enforces that ports which other
// machines can reach have TLS and a login, unless the operator allows otherwise.
//
//	s, err := secure.Open(ctx, options, log)  // nil if no certificate is named
//	go s.Watch(ctx)                      // logs changes of the files; otherwise optional
//	grpc.NewServer(grpc.Creds(s.Credentials()))
//	tls.Server(conn, s.Config())         // for a port without gRPC
//
// docs/operate/tls.md describes its use.
package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/credentials"
)

// Options configure TLS for the side that listens. The zero value means no TLS.
type Options struct {
	// Cert and Key name PEM files. Set both or neither.
	Cert, Key string
	// ClientCA names a PEM file of CAs. Certificates of peers must be signed by one of
	// them. Empty: peers are not asked for a certificate.
	ClientCA string
	// ClientAuth is "require" (default) or "optional". "require" refuses peers without
	// a certificate. "optional" accepts them, so that they can identify themselves
	// otherwise, but still refuses invalid certificates.
	ClientAuth string
	// MinVersion is "1.3" (default) or "1.2".
	MinVersion string
	// HandshakeLimit is the maximum duration of a peer's handshake, with or without
	// TLS. Default 10 s, at least 1 ms.
	HandshakeLimit time.Duration

	prefix string // of the flags' names
}

// AddFlags binds the options to flags. Their names begin with prefix, which may be
// empty, and "tls-".
func (o *Options) AddFlags(f *pflag.FlagSet, prefix string) {
	o.prefix = prefix
	f.StringVar(&o.Cert, prefix+"tls-cert", "", "serve TLS with the certificate in this PEM `FILE`; read again when it changes")
	f.StringVar(&o.Key, prefix+"tls-key", "", "the certificate's key, a PEM `FILE`")
	f.StringVar(&o.ClientCA, prefix+"tls-client-ca", "", "ask peers for certificates, and take those signed by a CA in this PEM `FILE`")
	f.StringVar(&o.ClientAuth, prefix+"tls-client-auth", "require", "`require` such a certificate, or optional: let peers in without, and refuse only wrong ones")
	f.StringVar(&o.MinVersion, prefix+"tls-min-version", "1.3", "the oldest `VERSION` of TLS to speak: 1.3 or 1.2")
	f.DurationVar(&o.HandshakeLimit, prefix+"tls-handshake-timeout", 10*time.Second, "how long a peer may take for its handshake")
}

// Enabled reports whether a certificate is named.
func (o Options) Enabled() bool { return o.Cert != "" }

// RequiresCertificate reports whether peers must send a certificate.
func (o Options) RequiresCertificate() bool { return o.ClientCA != "" && o.ClientAuth != "optional" }

// Check returns an error that names a wrong flag. It reads no file.
func (o Options) Check() error {
	_, err := o.validate()
	return err
}

func (o Options) validate() (Options, error) {
	flag := func(name string) string { return "--" + o.prefix + name }
	if o.ClientAuth == "" {
		o.ClientAuth = "require"
	}
	if o.MinVersion == "" {
		o.MinVersion = "1.3"
	}
	if o.HandshakeLimit == 0 {
		o.HandshakeLimit = 10 * time.Second
	}
	switch {
	case o.Cert != "" && o.Key == "":
		return o, fmt.Errorf("%s needs %s: the certificate's key", flag("tls-cert"), flag("tls-key"))
	case o.Cert == "" && o.Key != "":
		return o, fmt.Errorf("%s needs %s: the key's certificate", flag("tls-key"), flag("tls-cert"))
	case o.ClientCA != "" && o.Cert == "":
		return o, fmt.Errorf("%s needs %s and %s: clients present certificates only with TLS", flag("tls-client-ca"), flag("tls-cert"), flag("tls-key"))
	case o.ClientAuth != "require" && o.ClientAuth != "optional":
		return o, fmt.Errorf("%s is %q; give require or optional", flag("tls-client-auth"), o.ClientAuth)
	case o.ClientAuth == "optional" && o.ClientCA == "":
		return o, fmt.Errorf("%s optional needs %s: without it, clients are not asked for a certificate", flag("tls-client-auth"), flag("tls-client-ca"))
	case o.MinVersion != "1.3" && o.MinVersion != "1.2":
		return o, fmt.Errorf("%s is %q; give 1.3 or 1.2", flag("tls-min-version"), o.MinVersion)
	case o.HandshakeLimit < time.Millisecond:
		return o, fmt.Errorf("%s is %v; give at least 1ms", flag("tls-handshake-timeout"), o.HandshakeLimit)
	}
	return o, nil
}

// Server provides TLS for the side that listens. A nil Server means no TLS. All methods
// may be called concurrently.
type Server struct {
	o        Options
	files    *files
	log      *slog.Logger
	failures rateLimitedLog
}

// Open reads the files. If one is a pipe, Open waits for its content until ctx ends. It
// returns nil if no certificate is named. The error names the flag to change, or the
// file that can't be used.
func Open(ctx context.Context, o Options, log *slog.Logger) (*Server, error) {
	o, err := o.validate()
	if err != nil || o.Cert == "" {
		return nil, err
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	f, err := openFiles(ctx, o.Cert, o.Key, o.ClientCA, log)
	if err != nil {
		return nil, err
	}
	return &Server{o: o, files: f, log: log}, nil
}

// Watch logs changes of the files within a second, until ctx ends. New connections use
// changed files also without Watch.
func (s *Server) Watch(ctx context.Context) {
	if s != nil {
		s.files.watch(ctx)
	}
}

// Config returns the configuration for a port that does not speak HTTP/2; nil for a nil
// Server. Each handshake uses the files' current content.
func (s *Server) Config() *tls.Config {
	if s == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS13, // never used: GetConfigForClient replaces it for each connection
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return s.config(hello), nil },
	}
}

// HTTPConfig is Config for a port that health probes without a certificate must reach
// too. It only verifies a certificate if the peer sends one; the port's handlers must
// enforce Options.RequiresCertificate themselves.
func (s *Server) HTTPConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, // as in Config
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c := s.config(hello)
			c.NextProtos = []string{"h2", "http/1.1"}
			if c.ClientAuth == tls.RequireAndVerifyClientCert {
				c.ClientAuth = tls.VerifyClientCertIfGiven
			}
			return c, nil
		},
	}
}

// Options returns the options that s was opened with; the zero value for a nil Server.
func (s *Server) Options() Options {
	if s == nil {
		return Options{}
	}
	return s.o
}

// config returns the configuration for one handshake.
func (s *Server) config(hello *tls.ClientHelloInfo) *tls.Config {
	now := s.files.current()
	c := &tls.Config{
		Certificates: []tls.Certificate{*now.cert},
		MinVersion:   tls.VersionTLS13,
		// A resumed session would not be verified against a CA that has changed since.
		SessionTicketsDisabled: true,
	}
	if s.o.MinVersion == "1.2" {
		c.MinVersion = tls.VersionTLS12
	}
	if offered := hello.SupportedVersions; !slices.Contains(offered, tls.VersionTLS13) && !slices.Contains(offered, c.MinVersion) {
		s.failures.log(s.log, hello.Conn.RemoteAddr(), fmt.Errorf(
			"the peer offers only versions of TLS before %s: configure it for TLS 1.3, or if it has 1.2, as proxies often do, give --%stls-min-version 1.2",
			s.o.MinVersion, s.o.prefix))
	}
	if now.ca != nil {
		c.ClientCAs, c.ClientAuth = now.ca, tls.RequireAndVerifyClientCert
		if s.o.ClientAuth == "optional" {
			c.ClientAuth = tls.VerifyClientCertIfGiven
		}
	}
	return c
}

// Credentials returns credentials for a gRPC server; nil for a nil Server. Failed
// handshakes are logged.
func (s *Server) Credentials() credentials.TransportCredentials {
	if s == nil {
		return nil
	}
	return &serverCredentials{credentials.NewTLS(s.Config()), s}
}

type serverCredentials struct {
	credentials.TransportCredentials
	s *Server
}

func (c *serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	open := &heldConn{Conn: raw}
	conn, info, err := c.TransportCredentials.ServerHandshake(open)
	open.handshakeDone.Store(true)
	if err != nil {
		if !strings.Contains(err.Error(), "offered only unsupported versions") { // config has logged that
			c.s.failures.log(c.s.log, raw.RemoteAddr(), err)
		}
		closeAfterFailure(raw, err)
	}
	return conn, info, err
}

func (c *serverCredentials) Clone() credentials.TransportCredentials {
	return &serverCredentials{c.TransportCredentials.Clone(), c.s}
}

// heldConn is a connection that ignores Close until handshakeDone is set.
type heldConn struct {
	net.Conn
	handshakeDone atomic.Bool
}

func (k *heldConn) Close() error {
	if !k.handshakeDone.Load() {
		return nil // closeAfterFailure closes it
	}
	return k.Conn.Close()
}

const lingerLimit = 500 * time.Millisecond

// closeAfterFailure closes a connection after a failed handshake. If the peer's
// certificate was refused, the peer has already sent more data. Closing with unread data
// would reset the connection, and the peer could lose the alert that gives the reason.
func closeAfterFailure(conn net.Conn, why error) {
	_, plain := errors.AsType[tls.RecordHeaderError](why)
	silent := plain || errors.Is(why, io.EOF) || errors.Is(why, os.ErrDeadlineExceeded)
	if !silent && conn.SetReadDeadline(time.Now().Add(lingerLimit)) == nil {
		_, _ = io.CopyN(io.Discard, conn, 1<<16) // the connection is closed next, whatever the error
	}
	_ = conn.Close() // the peer is gone or refused; an error changes nothing
}

// rateLimitedLog logs at most one failed handshake a second, because any peer can cause
// them.
type rateLimitedLog struct {
	mu         sync.Mutex
	last       time.Time
	suppressed int
}

func (f *rateLimitedLog) log(log *slog.Logger, from net.Addr, err error) {
	if errors.Is(err, io.EOF) { // probably a check whether the port is open
		log.Debug("TLS handshake failed", "remote", from.String(), "error", err)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.last) < time.Second {
		f.suppressed++
		return
	}
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		err = errors.New("the peer speaks without TLS")
	} else if noHTTP2(err) {
		err = errors.New("the peer does not ask for HTTP/2 (by ALPN h2), as gRPC does")
	}
	log.Warn("TLS handshake failed", "remote", from.String(), "error", err, "left_out", f.suppressed)
	f.last, f.suppressed = time.Now(), 0
}
