package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/internal/wire/netaddr"
)

// Endpoint is a balancer, and the credentials for it.
type Endpoint struct {
	Target      string
	Credentials credentials.TransportCredentials
	// Token sends the token with each call. It does nothing if there is none.
	Token grpc.DialOption
}

// Find returns the endpoint at an address or, if that is empty, the one that the command line's variables describe.
// An address gets nothing from the variables, since their token may be meant for another balancer.
func Find(address string) (e Endpoint, err error) {
	get := variables(func(string) string { return "" })
	if strings.TrimSpace(address) == "" {
		get = func(name string) string { return strings.TrimSpace(os.Getenv(name)) }
		address = cmp.Or(get("REPARTO_BALANCER"), "localhost:9090")
		if strings.ContainsAny(address, ",\n") {
			return e, errors.New("REPARTO_BALANCER names several balancers: give one, or pass an address")
		}
	}
	var transport netaddr.Transport
	if e.Target, transport, err = netaddr.Target(address); err != nil {
		return e, fmt.Errorf("the balancer's address: %w", err)
	}
	if e.Credentials, err = get.credentials(transport); err != nil {
		return e, err
	}
	e.Token, err = get.token(e.Target)
	return e, err
}

// variables returns the value of a variable; empty if it is not set.
type variables func(name string) string

func (v variables) isOn(name string) (bool, error) {
	switch strings.ToLower(v(name)) {
	case "true", "t", "yes", "on", "1":
		return true, nil
	case "", "false", "f", "no", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("invalid %s %q: set it to true or false", name, v(name))
}

func (v variables) credentials(transport netaddr.Transport) (credentials.TransportCredentials, error) {
	ca, cert, key := v("REPARTO_TLS_CA"), v("REPARTO_TLS_CERT"), v("REPARTO_TLS_KEY")
	config := &tls.Config{ServerName: v("REPARTO_TLS_SERVER_NAME"), MinVersion: tls.VersionTLS12}
	on, err := v.isOn("REPARTO_TLS")
	switch {
	case err != nil:
		return nil, err
	case !on && transport != netaddr.TLS && cmp.Or(ca, cert, key, config.ServerName) == "":
		return insecure.NewCredentials(), nil
	case transport == netaddr.Plaintext:
		return nil, errors.New("REPARTO_BALANCER asks for plaintext, and another variable for TLS: write https://")
	case (cert == "") != (key == ""):
		return nil, errors.New("only one of REPARTO_TLS_CERT and REPARTO_TLS_KEY is set: set both")
	}
	if ca != "" {
		text, err := readText(ca)
		if err != nil {
			return nil, fmt.Errorf("REPARTO_TLS_CA: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(text)) {
			return nil, fmt.Errorf("REPARTO_TLS_CA: %s has no certificate: name a PEM file", ca)
		}
	}
	if cert != "" {
		// Each connection reads the files again, and so finds a renewed certificate.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return readPair(cert, key)
		}
		if _, err := readPair(cert, key); err != nil {
			return nil, fmt.Errorf("REPARTO_TLS_CERT and REPARTO_TLS_KEY: %w", err)
		}
	}
	return credentials.NewTLS(config), nil
}

func readPair(certFile, keyFile string) (*tls.Certificate, error) {
	cert, certErr := readText(certFile)
	key, keyErr := readText(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
	return &pair, err
}

func (v variables) token(target string) (grpc.DialOption, error) {
	plaintextAllowed, err := v.isOn("REPARTO_INSECURE")
	if err != nil {
		return nil, err
	}
	b := &renewedBearer{file: v("REPARTO_TOKEN_FILE"), secure: !plaintextAllowed && !Loopback(target)}
	from, token := "REPARTO_TOKEN", v("REPARTO_TOKEN")
	if b.file != "" {
		from = "REPARTO_TOKEN_FILE"
		token, err = readText(b.file)
	} else if token == "" {
		return grpc.EmptyDialOption{}, nil
	}
	if err = cmp.Or(err, checkToken(token)); err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	if info, err := os.Stat(b.file); err == nil && !info.Mode().IsRegular() {
		b.file = "" // a pipe can be read only once
	}
	b.last.Store(&token)
	return grpc.WithPerRPCCredentials(b), nil
}

// renewedBearer is like bearer, but reads its file, if it has one, for each request and stream. While the file is
// missing or invalid, as during its replacement, it sends the last token.
type renewedBearer struct {
	file   string
	secure bool
	last   atomic.Pointer[string]
}

func (b *renewedBearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if b.file != "" {
		if token, err := readText(b.file); err == nil && checkToken(token) == nil {
			b.last.Store(&token)
		}
	}
	return map[string]string{"authorization": "Bearer " + *b.last.Load()}, nil
}

func (b *renewedBearer) RequireTransportSecurity() bool { return b.secure }

// readText returns a file of UTF-8 without its byte order mark and the white space around it.
func readText(name string) (string, error) {
	text, err := os.ReadFile(name)
	return strings.TrimSpace(strings.TrimPrefix(string(text), "\uFEFF")), err
}
