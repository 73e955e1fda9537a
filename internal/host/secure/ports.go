package secure

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
)

// Port is a listening port of a program.
type Port struct {
	// Name and Flag identify the port, such as "gRPC" and "--grpc".
	Name, Flag string
	// Address is the configured address. Addr is the bound one, which needs no name
	// lookup.
	Address string
	Addr    net.Addr
	// TLS reports whether the port speaks TLS.
	TLS bool
	// Remedy names the flags that would enable TLS on the port.
	Remedy string
}

// WithAddress returns a copy of p for another port. A nil addr is a port that is off.
func (p Port) WithAddress(name, flag, address string, addr net.Addr) Port {
	p.Name, p.Flag, p.Address, p.Addr = name, flag, address, addr
	return p
}

// CheckPorts returns an error if other machines can reach a port that does not speak
// TLS. With insecure set, it logs a warning that names the ports instead. The error
// names the command-line flags to change.
func CheckPorts(ports []Port, insecure bool, log *slog.Logger) error {
	var open, remedies []string
	for _, p := range ports {
		if p.TLS || p.Addr == nil || isLoopback(p.Addr) {
			continue
		}
		open = append(open, p.String())
		if len(remedies) == 0 || remedies[len(remedies)-1] != p.Remedy {
			remedies = append(remedies, p.Remedy)
		}
	}
	switch {
	case len(open) == 0:
		return nil
	case insecure:
		log.Warn("listening without TLS where other machines can connect: anyone on the network can read and change the traffic", "ports", strings.Join(open, ", "))
		return nil
	}
	return fmt.Errorf("%s: other machines can connect there, and without TLS anyone on the network can read and change the traffic: give %s; or listen on localhost; or allow it with --insecure",
		strings.Join(open, ", "), strings.Join(remedies, "; "))
}

// String describes the port for error messages and logs.
func (p Port) String() string {
	host, _, err := net.SplitHostPort(p.Address)
	if err != nil || host == "" || net.ParseIP(host) != nil {
		return fmt.Sprintf("%s %s (%s)", p.Flag, p.Address, p.Name)
	}
	return fmt.Sprintf("%s %s (%s, which is %v)", p.Flag, p.Address, p.Name, p.Addr)
}

// isLoopback reports whether other machines can't reach the address.
func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback() || slices.Contains([]string{"unix", "bufconn", "memory"}, a.Network())
}
