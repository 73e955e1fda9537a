package netaddr

import "net/netip"

// IP parses an address with or without a port. It returns zero for any other text.
func IP(text string) netip.Addr {
	a, _ := netip.ParseAddr(text)
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		a = withPort.Addr()
	}
	return a.Unmap().WithZone("")
}
