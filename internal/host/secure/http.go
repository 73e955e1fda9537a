package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"time"
)

// HTTP returns a client for large payloads. They come from the balancer's HTTP port, which
// uses the same CA as the gRPC port, or from a server such as S3, whose certificate usually
// has a public one. Both are accepted.
func (c *Client) HTTP() *http.Client {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if c.files != nil {
		transport.DialTLSContext = c.dialHTTP
	}
	return &http.Client{Transport: transport}
}

// dialHTTP connects with TLS and verifies the certificate for the host in address.
func (c *Client) dialHTTP(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	now := c.files.current()
	config := &tls.Config{
		ServerName: host, MinVersion: tls.VersionTLS12,
		InsecureSkipVerify: true, // VerifyConnection verifies instead
		VerifyConnection:   func(s tls.ConnectionState) error { return verifyEither(s.PeerCertificates, host, now.ca) },
	}
	if now.cert != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return now.cert, nil }
	}
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: 30 * time.Second}, Config: config}
	return d.DialContext(ctx, network, address)
}

// verifyEither accepts a certificate for host from a CA of the system or from one in own,
// which may be nil.
func verifyEither(chain []*x509.Certificate, host string, own *x509.CertPool) error {
	o := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		o.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(o)
	if err == nil || own == nil {
		return err
	}
	o.Roots = own
	if _, err2 := chain[0].Verify(o); err2 != nil {
		return errors.Join(err, err2)
	}
	return nil
}
