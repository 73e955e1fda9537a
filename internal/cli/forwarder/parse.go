package forwarder

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/net/http/httpguts"

	"reparto/internal/wire/forward"
)

const example = "such as llm=http://127.0.0.1:8000/v1"

// Parse reads NAME=URL. The URL may be unix:SOCKET or unix:SOCKET:/PATH. Errors don't quote the URL, which may have a
// secret.
func Parse(spec string) (*Server, error) {
	name, address, found := strings.Cut(spec, "=")
	name, address = strings.TrimSpace(name), strings.TrimSpace(address)
	if !found || address == "" || strings.Contains(name, "://") {
		return nil, errors.New("the name or the URL is missing: give NAME=URL, " + example +
			"; for a gRPC server, give grpc://HOST:PORT or grpc://unix:/run/app.sock")
	}
	if !forward.IsName(name) {
		return nil, fmt.Errorf("invalid name %.128q: give 1 to 122 letters, digits and ._-, without a dot in front", name)
	}
	if strings.Count(address, "://") > 1 || strings.Contains(address, ",unix:") {
		return nil, errors.New("the value has two URLs: give one, and start a worker with the same NAME for each server")
	}
	s := &Server{Function: forward.Prefix + name}
	var err error
	if socket, isSocket := strings.CutPrefix(strings.TrimPrefix(address, "http://"), "unix:"); isSocket {
		if s.socket, address, err = splitSocket(socket); err != nil {
			return nil, err
		}
	}
	if s.base, err = parseURL(address); err != nil {
		return nil, err
	}
	return s, nil
}

// splitSocket reads what follows "unix:", in the forms of gunicorn and Nginx. It returns the URL to ask at the socket.
func splitSocket(text string) (socket, address string, _ error) {
	socket, path, hasPath := strings.Cut(strings.TrimPrefix(text, "//"), ":/")
	if socket == "" {
		return "", "", errors.New("the path of the socket is missing: give NAME=unix:/run/app.sock")
	}
	if hasPath {
		return socket, "http://localhost/" + path, nil
	}
	return strings.TrimSuffix(socket, ":"), "http://localhost", nil
}

func parseURL(address string) (*url.URL, error) {
	base, err := url.Parse(address)
	hasScheme := strings.Contains(address, "://") || err == nil && (base.Scheme == "http" || base.Scheme == "https")
	switch {
	case strings.HasPrefix(address, "/") && !strings.HasPrefix(address, "//"):
		return nil, errors.New("unix: is missing before the path of a socket: give NAME=unix:/run/app.sock")
	case !hasScheme:
		return nil, errors.New("http:// is missing before the host, or grpc:// for a gRPC server: give NAME=URL, " + example)
	case strings.ContainsFunc(address, unicode.IsSpace):
		return nil, errors.New("the URL has a space: give one URL, and write a space in its path as %20")
	case err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Hostname() == "":
		return nil, errors.New("invalid URL: give NAME=http://HOST:PORT/PATH or the same with https, " + example)
	case strings.Contains(base.Host, ","):
		return nil, errors.New("the URL has two hosts: give one, and start a worker with the same NAME for each server")
	case !isPort(base.Port()):
		return nil, fmt.Errorf("invalid port %.16s: give 1 to 65535", base.Port())
	case base.User != nil:
		return nil, errors.New("the URL has a user: remove it, and give the server's key with --forward-token-file")
	case strings.ContainsAny(address, "?#"):
		return nil, errors.New("the URL has a query or a fragment: remove it, since each request appends its own path")
	}
	if err := forward.CheckPath(base.EscapedPath()); err != nil {
		return nil, fmt.Errorf("invalid URL: %w", err)
	}
	return base, nil
}

// isPort reports whether the port of a URL is absent or valid.
func isPort(port string) bool {
	number, err := strconv.ParseUint(port, 10, 16)
	return port == "" || err == nil && number > 0
}

// SetHealthPath makes the worker probe this path all the time. The path starts at the server's root, since a health
// check usually lies beside the URL.
func (s *Server) SetHealthPath(path string) error {
	path = strings.TrimSpace(path)
	health, err := url.Parse(path)
	if err != nil || health.Host != "" || !strings.HasPrefix(path, "/") || strings.ContainsFunc(path, unicode.IsSpace) {
		return errors.New("invalid path: give one that begins with a slash, such as /health; the host is that of --forward")
	}
	s.health = health
	return nil
}

// AddSession names a place where the server's responses have the ID of a session: HEADER, or cookie:NAME.
func (s *Server) AddSession(place string) error {
	kind, name, hasKind := strings.Cut(place, ":")
	if !hasKind {
		kind, name = "header", place
	}
	kind, name = strings.ToLower(strings.TrimSpace(kind)), strings.TrimSpace(name)
	header := http.CanonicalHeaderKey(name)
	switch {
	case !httpguts.ValidHeaderFieldName(name) || kind != "header" && kind != "cookie":
		return fmt.Errorf("invalid name %.128q: give a header such as X-Session-Id, or a cookie as in cookie:connect.sid", place)
	case kind == "cookie":
		s.sessions.Cookies = append(s.sessions.Cookies, name)
	case header == "Cookie" || header == "Set-Cookie":
		return errors.New("the cookie's name is missing: give it as in cookie:connect.sid")
	case !forward.PassesBothWays(name):
		return fmt.Errorf("no header %.128q passes the balancer: if that is a cookie, give cookie:%.128s", name, name)
	default:
		s.sessions.Headers = append(s.sessions.Headers, header)
	}
	return nil
}
