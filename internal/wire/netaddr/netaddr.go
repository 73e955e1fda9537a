// Package netaddr normalises network addresses, as people type them.
package netaddr

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// Transport is what the scheme of an address says about TLS.
type Transport int

// The transports.
const (
	Unsaid    Transport = iota // the address has no such scheme
	Plaintext                  // http:// or grpc://
	TLS                        // https:// or grpcs://
)

// Target returns a balancer's address as gRPC takes it: host:9090 for http://host:9090, and
// localhost:9090 for :9090. It returns any other target as it is, such as unix:/run/reparto.sock.
func Target(s string) (target string, transport Transport, err error) {
	s = strings.TrimSpace(s)
	scheme, _, _ := strings.Cut(s, "://")
	port := ""
	switch strings.ToLower(scheme) {
	case "http":
		transport, port = Plaintext, "80"
	case "https":
		transport, port = TLS, "443"
	case "grpc":
		transport, port = Plaintext, "9090"
	case "grpcs":
		transport, port = TLS, "9090"
	}
	if transport == Unsaid || scheme == s {
		if host, port, err := net.SplitHostPort(s); err == nil && host == "" && port != "" {
			s = "localhost" + s
		}
		return s, Unsaid, nil
	}
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return "", Unsaid, errors.New("want HOST:PORT, or a URL with only a host and a port")
	}
	return net.JoinHostPort(cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), port)), transport, nil
}

// Host returns the normal form of a host, for comparisons: lower case, without a final dot or
// brackets, and an IP address in its shortest form.
func Host(host string) string {
	host = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(host), "["), "]")
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String()
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}

// HostPort returns the normal form of HOST:PORT, for comparisons. It returns any other text as
// it is.
func HostPort(address string) string {
	host, port, err := net.SplitHostPort(address)
	if n, notNumber := strconv.Atoi(strings.TrimSpace(port)); err == nil && notNumber == nil {
		return net.JoinHostPort(Host(host), fmt.Sprint(n))
	}
	return address
}

// Origin returns an origin as a browser sends it: https://app.example for HTTPS://App.Example:443/.
// It returns any other text as it is, such as *.
func Origin(s string) string {
	s = strings.TrimSpace(s)
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return s
	}
	host := strings.ToLower(u.Hostname())
	if strings.Contains(host, ":") {
		host = "[" + Host(host) + "]"
	}
	if port := u.Port(); port != "" && port != map[string]string{"http": "80", "https": "443"}[u.Scheme] {
		host += ":" + port
	}
	return u.Scheme + "://" + host
}
