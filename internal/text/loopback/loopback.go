// Package loopback tells whether a host is this machine.
package loopback

import (
	"net/netip"
	"strings"
)

// IsHost reports whether a host without a port is a loopback address, or localhost in any letter case. An IPv6 address
// may have brackets.
//
// IsHost resolves no names, because a name may point to another machine later. That includes "a.localhost", for which
// Go asks the DNS.
func IsHost(host string) bool {
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]")) // the zero address is no loopback address
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
