package forwarder

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"reparto/internal/core/task"
	"reparto/internal/wire/method"
)

const grpcExample = "such as grpc://127.0.0.1:8001"

// IsGRPC reports whether a value of --forward is one for ParseGRPC.
func IsGRPC(spec string) bool {
	_, address := splitServices(spec)
	scheme, _, _ := strings.Cut(address, ":")
	return strings.HasPrefix(scheme, "grpc") && strings.HasPrefix(address[len(scheme):], ":/")
}

// splitServices returns the two parts of [SERVICE,…=]URL.
func splitServices(spec string) (services, address string) {
	services, address, found := strings.Cut(spec, "=")
	if !found || strings.Contains(services, "://") {
		return "", strings.TrimSpace(spec)
	}
	return strings.TrimSpace(services), strings.TrimSpace(address)
}

// ParseGRPC reads [SERVICE,…=]URL. The URL is grpc://HOST:PORT or grpc://unix:SOCKET, with grpcs for TLS. Errors don't
// quote the URL, which may have a secret.
func ParseGRPC(spec string) (*GRPCServer, error) {
	services, address := splitServices(spec)
	scheme, rest, _ := strings.Cut(address, "://")
	if scheme != "grpc" && scheme != "grpcs" {
		return nil, errors.New("invalid URL: give grpc://HOST:PORT, grpcs://HOST:PORT or grpc://unix:/run/app.sock")
	}
	s := &GRPCServer{hasTLS: scheme == "grpcs"}
	if err := s.setAddress(rest); err != nil {
		return nil, err
	}
	if strings.HasPrefix(strings.TrimSpace(spec), "=") {
		return nil, errors.New("the list of services before = is empty: name them, or give only the URL to offer all")
	}
	if services == "" {
		return s, nil
	}
	for name := range strings.SplitSeq(services, ",") {
		name = strings.TrimSpace(name)
		if err := checkService(name); err != nil {
			return nil, err
		}
		s.services = append(s.services, name)
	}
	slices.Sort(s.services)
	s.services = slices.Compact(s.services)
	return s, nil
}

// setAddress reads what follows the scheme.
func (s *GRPCServer) setAddress(text string) error {
	if strings.Contains(strings.TrimPrefix(text, "unix://"), "://") {
		return errors.New("the value has two URLs: give one, and start a worker for each server")
	}
	if socket, isSocket := strings.CutPrefix(text, "unix:"); isSocket {
		s.socket, s.host = strings.TrimPrefix(socket, "//"), "localhost"
		if s.socket == "" {
			return errors.New("the path of the socket is missing: give grpc://unix:/run/app.sock")
		}
		return nil
	}
	u, err := url.Parse("//" + text)
	switch {
	case strings.HasPrefix(text, "/"):
		return errors.New("unix: is missing before the path of a socket: give grpc://unix:/run/app.sock")
	case strings.Contains(text, ","):
		return errors.New("the URL has two hosts: give one, and start a worker for each server")
	case err != nil || u.Hostname() == "":
		return errors.New("invalid URL: give grpc://HOST:PORT or the same with grpcs, " + grpcExample)
	case u.User != nil:
		return errors.New("the URL has a user: remove it, and give the server's key with --forward-token-file")
	case strings.ContainsAny(strings.TrimSuffix(text, "/"), "/?#"):
		return errors.New("the URL has a path or a query: remove it; to select services, give SERVICE=grpc://HOST:PORT")
	case u.Port() == "" && !s.hasTLS:
		return errors.New("the port is missing: give grpc://HOST:PORT, " + grpcExample)
	case !isPort(u.Port()):
		return fmt.Errorf("invalid port %.16s: give 1 to 65535", u.Port())
	}
	s.host = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
	return nil
}

// checkService returns an error unless a worker can offer a service of this name.
func checkService(name string) error {
	switch {
	case !protoreflect.FullName(name).IsValid():
		return fmt.Errorf("invalid service %.128q: give its full name without a method, such as shop.Cart", name)
	case method.Reserved(name):
		return fmt.Errorf("the balancer serves %s itself: remove that name", name)
	}
	return task.CheckFunction(method.Route(name))
}

// SetHealthService makes the worker ask for the health of this service, in place of that of the whole server.
func (s *GRPCServer) SetHealthService(name string) error {
	name = strings.TrimSpace(name)
	if strings.HasPrefix(name, "/") {
		return errors.New("a path is for HTTP servers: give the name of a gRPC service, such as shop.Cart")
	}
	s.healthService = name
	return nil
}
