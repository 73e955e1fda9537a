package balancer

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// consoleURL returns the URL at which a browser on this machine opens the console. bound is the address of the HTTP
// port. The result is empty if that port is off or is a Unix socket.
func (o *settings) consoleURL(bound net.Addr) string {
	port, isTCP := bound.(*net.TCPAddr)
	if !isTCP {
		return ""
	}
	scheme, host := "http", port.IP.String()
	if port.IP.IsUnspecified() {
		host = "localhost"
	}
	if o.HTTP.TLS {
		scheme, host = "https", o.certifiedHost(port.IP, host)
	}
	console := url.URL{Scheme: scheme, Host: net.JoinHostPort(host, strconv.Itoa(port.Port)), Path: "/console/"}
	return console.String()
}

// certifiedHost returns a name of the HTTP port that its certificate has too, so that a browser shows no warning.
// If there is no such name, it returns plain.
func (o *settings) certifiedHost(bound net.IP, plain string) string {
	leaf := o.certificate()
	if leaf == nil {
		return plain
	}
	hosts := []string{plain}
	if bound.IsLoopback() {
		hosts = append(hosts, "localhost")
	}
	hosts = append(hosts, o.HTTP.Hosts...)
	if o.Auth != "" { // without it, the port refuses names that --http-host lacks
		hosts = append(hosts, o.HTTP.Address)
		if !bound.IsLoopback() {
			hosts = slices.Concat(hosts, leaf.DNSNames)
		}
	}
	for _, host := range hosts {
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if !strings.Contains(host, "*") && leaf.VerifyHostname(host) == nil {
			return host
		}
	}
	return plain
}

// certificate returns the certificate that a handshake at the HTTP port would get now, or nil.
func (o *settings) certificate() *x509.Certificate {
	hello := &tls.ClientHelloInfo{SupportedVersions: []uint16{tls.VersionTLS13}}
	config, err := o.TLS.HTTPConfig().GetConfigForClient(hello)
	if err != nil {
		return nil
	}
	return config.Certificates[0].Leaf
}
