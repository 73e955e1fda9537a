package httpport

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"reparto/internal/wire/netaddr"
)

// Proxies are the peers whose X-Forwarded-For is true. The zero value trusts none.
type Proxies struct {
	networks []netip.Prefix
	unix     bool // each peer at a Unix socket is a proxy
}

// ParseProxies reads addresses, networks such as 10.0.0.0/24, and the word unix.
func ParseProxies(names []string) (Proxies, error) {
	var p Proxies
	for _, name := range names {
		name = strings.TrimSpace(name)
		network, _ := netip.ParsePrefix(name)
		address, _ := netip.ParseAddr(name)
		switch {
		case name == "unix":
			p.unix = true
		case network.IsValid():
			p.networks = append(p.networks, network)
		case address.IsValid():
			p.networks = append(p.networks, netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()))
		default:
			return Proxies{}, fmt.Errorf("%q is no address: give one such as 10.0.0.5, a network such as 10.0.0.0/24, "+
				"or unix for the peers at a Unix socket", name)
		}
	}
	return p, nil
}

func (p Proxies) contains(address netip.Addr) bool {
	return slices.ContainsFunc(p.networks, func(n netip.Prefix) bool { return n.Contains(address) })
}

// callerOf returns the address from which a request came, or zero if that is unknown. Each proxy appends the address of
// its own peer, so the entries before the last one that is no proxy may be made up.
func (p Proxies) callerOf(r *http.Request) netip.Addr {
	caller := netaddr.IP(r.RemoteAddr)
	isProxy := p.contains(caller) || p.unix && !caller.IsValid()
	lines := r.Header["X-Forwarded-For"]
	if !isProxy || len(lines) == 0 {
		return caller
	}
	for _, entry := range slices.Backward(strings.Split(strings.Join(lines, ","), ",")) {
		caller = netaddr.IP(strings.TrimSpace(entry))
		if !p.contains(caller) {
			break
		}
	}
	return caller
}
