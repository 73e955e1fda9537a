package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/internal/host/errno"
)

// ClientOptions configure TLS for the side that dials. The zero value means no TLS.
type ClientOptions struct {
	// TLS enables TLS; so does each of the other options.
	TLS bool
	// CA names a PEM file with the CAs that the server's certificate may be signed by.
	// Empty: the CAs of the system.
	CA string
	// Cert and Key name PEM files with the client's own certificate. Set both or
	// neither.
	Cert, Key string
	// ServerName is the name that the server's certificate must be valid for. Empty:
	// the name that is dialled.
	ServerName string
}

// AddFlags binds the options to flags with names that begin with tls.
func (o *ClientOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.TLS, "tls", false, "speak TLS with the balancer, and trust the CAs of the system")
	f.StringVar(&o.CA, "tls-ca", "", "speak TLS, and trust the CAs in this PEM `FILE` instead")
	f.StringVar(&o.Cert, "tls-cert", "", "speak TLS, and show the certificate in this PEM `FILE`; read again when it changes")
	f.StringVar(&o.Key, "tls-key", "", "the certificate's key, a PEM `FILE`")
	f.StringVar(&o.ServerName, "tls-server-name", "", "speak TLS, and expect the balancer's certificate to be for this `NAME`")
}

// Enabled reports whether any option enables TLS.
func (o ClientOptions) Enabled() bool { return o.TLS || o != ClientOptions{} }

func (o ClientOptions) validate() error {
	switch {
	case o.Cert != "" && o.Key == "":
		return errors.New("--tls-cert needs --tls-key: the certificate's key")
	case o.Cert == "" && o.Key != "":
		return errors.New("--tls-key needs --tls-cert: the key's certificate")
	}
	return nil
}

// Client makes connections to a server, with TLS or without. All methods may be called
// concurrently.
type Client struct {
	o     ClientOptions
	files *files // nil without TLS
	// refused is the last handshake that failed for a permanent reason. Refused ignores
	// it once any handshake has succeeded.
	refused   atomic.Pointer[Refusal]
	succeeded atomic.Bool
}

// OpenClient reads the files. If one is a pipe, OpenClient waits for its content until
// ctx ends. The error names the flag to change, or the file that can't be used.
func OpenClient(ctx context.Context, o ClientOptions, log *slog.Logger) (*Client, error) {
	c := &Client{o: o}
	if !o.Enabled() {
		return c, nil
	}
	err := o.validate()
	if err == nil {
		c.files, err = openFiles(ctx, o.Cert, o.Key, o.CA, log)
	}
	return c, err
}

// Certificate returns the client's own certificate that is in force, or nil.
func (c *Client) Certificate() *x509.Certificate {
	if c.files == nil {
		return nil
	}
	now := c.files.current()
	if now.cert == nil {
		return nil
	}
	return now.cert.Leaf
}

// Refused returns why no TLS handshake can succeed: the reason of the last handshake
// that failed permanently. It returns nil if there was none, or if any handshake has
// ever succeeded, because then the fault may pass.
func (c *Client) Refused() *Refusal {
	if c.succeeded.Load() {
		return nil
	}
	return c.refused.Load()
}

// Credentials returns credentials for gRPC connections. Errors of handshakes describe
// the fault and the remedy.
func (c *Client) Credentials() credentials.TransportCredentials {
	if c.files == nil {
		return &clientCredentials{insecure.NewCredentials(), c}
	}
	return &clientCredentials{credentials.NewTLS(&tls.Config{ServerName: c.o.ServerName, MinVersion: tls.VersionTLS12}), c}
}

// clientCredentials read the files again for each connection. The embedded credentials
// are only used for their description, or for connections without TLS.
type clientCredentials struct {
	credentials.TransportCredentials
	c *Client
}

func (k *clientCredentials) Clone() credentials.TransportCredentials {
	return &clientCredentials{k.TransportCredentials.Clone(), k.c}
}

func (k *clientCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c := k.c
	if c.files == nil {
		conn, info, err := k.TransportCredentials.ClientHandshake(ctx, authority, raw)
		return &firstReadConn{Conn: conn, onError: explainHangUp}, info, err
	}
	now, address := c.files.current(), authority
	if c.o.ServerName != "" { // then it is the authority too
		address = raw.RemoteAddr().String()
	}
	config := &tls.Config{RootCAs: now.ca, MinVersion: tls.VersionTLS12}
	if now.cert != nil {
		// Send it even if the server names other CAs: then the server's alert says what
		// is wrong.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return now.cert, nil }
	}
	conn, info, err := credentials.NewTLS(config).ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, c.classify(err, address, now)
	}
	// With TLS 1.3 the server checks the client's certificate after the client's
	// handshake has ended. A refusal therefore arrives as an error of the first read.
	return &firstReadConn{
		Conn: conn, onData: func() { c.succeeded.Store(true) }, onError: func(err error) error { return c.classify(err, address, now) },
	}, info, nil
}

// classify returns err as a Refusal and stores it if the reason is permanent, else err
// itself.
func (c *Client) classify(err error, address string, now *contents) error {
	message := c.o.explainHandshake(err, address, now)
	if message == "" {
		return err
	}
	r := &Refusal{Message: message, Err: err}
	c.refused.Store(r)
	return r
}

// Refusal is a TLS handshake that failed for a reason that a retry does not cure.
type Refusal struct {
	// Message describes the fault and the remedy.
	Message string
	// Err is the error from crypto/tls.
	Err error
}

func (r *Refusal) Error() string { return r.Message }
func (r *Refusal) Unwrap() error { return r.Err }

// Temporary returns true, so that gRPC retries with its own backoff.
func (r *Refusal) Temporary() bool { return true }

// firstReadConn is a connection that has not received anything from the server yet. Only
// one goroutine may read from it.
type firstReadConn struct {
	net.Conn
	hasRead bool
	onData  func()            // called when the first bytes arrive; may be nil
	onError func(error) error // converts an error of the first read
}

func (l *firstReadConn) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	if l.hasRead {
		return n, err
	}
	l.hasRead = true
	if n > 0 {
		if l.onData != nil {
			l.onData()
		}
		return n, err
	}
	if err != nil {
		err = l.onError(err)
	}
	return n, err
}

// explainHangUp explains the error if a server closes a connection without TLS at once.
func explainHangUp(err error) error {
	if errors.Is(err, io.EOF) || errno.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("%w: the balancer hung up without a word; if it wants TLS there, give --tls or --tls-ca FILE", err)
	}
	return err
}
