package forward

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Public is where the caller of a request reaches a forwarded server.
type Public struct {
	Function string
	// Origin is as in Request.
	Origin string
}

// HasHost reports whether an address names the balancer's host and port.
func (p Public) HasHost(address *url.URL) bool {
	origin, err := url.Parse(p.Origin)
	return err == nil && SameHost(origin, address)
}

// SameHost reports whether two URLs have the same host and port. The default ports of HTTP and HTTPS count as one,
// since a proxy may add TLS.
func SameHost(a, b *url.URL) bool {
	return strings.EqualFold(a.Hostname(), b.Hostname()) && ownPort(a) == ownPort(b)
}

// ownPort returns the port of a URL, or "" for a default one.
func ownPort(u *url.URL) string {
	port := strings.TrimLeft(u.Port(), "0")
	if port == "80" || port == "443" {
		return ""
	}
	return port
}

// allows reports whether a caller may get an address. It must lead to the function's own paths, or to another site: a
// client would take its credentials to any other path of the balancer.
func (p Public) allows(address string) bool {
	beforeQuery, _, _ := strings.Cut(address, "?")
	u, err := url.Parse(address)
	switch {
	case err != nil || strings.Contains(beforeQuery, `\`): // a browser reads a backslash as a slash
		return false
	case u.Scheme != "" && u.Scheme != "http" && u.Scheme != "https":
		return true
	case u.Host == "" && u.Scheme != "", u.Host != "" && !isPlainHost(u.Hostname()):
		return false
	case u.Host != "" && !p.HasHost(u):
		return true
	}
	rest, isBelow := strings.CutPrefix(cmp.Or(u.RawPath, u.EscapedPath()), p.Function)
	return isBelow && CheckPath(rest) == nil
}

// numberAtEnd matches a host that browsers read as an address of IPv4, such as 0x7f.1.
var numberAtEnd = regexp.MustCompile(`(?i)(^|\.)(0x[0-9a-f]*|[0-9]+)\.?$`)

// isPlainHost reports whether a host is not another spelling of a name or an address.
func isPlainHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return strings.EqualFold(ip.String(), host)
	}
	return host != "" && consistsOf(host, "-._") && !numberAtEnd.MatchString(host)
}

// link matches the address and the parameters of one link in the header Link.
var link = regexp.MustCompile(`<([^>]*)>((?:"(?:[^"\\]|\\.)*"|[^,])*)`)

// MapAddresses replaces each address in Location, Content-Location and Link by what to returns for it.
func (h Head) MapAddresses(to func(address string) string) {
	for _, name := range []string{"Location", "Content-Location"} {
		for i, address := range h.Header[name] {
			h.Header[name][i] = to(address)
		}
	}
	for i, links := range h.Header["Link"] {
		h.Header["Link"][i] = link.ReplaceAllStringFunc(links, func(one string) string {
			address, parameters, _ := strings.Cut(one[1:], ">")
			return "<" + to(address) + ">" + parameters
		})
	}
}

// IsRedirect reports whether clients follow the head's Location.
func (h Head) IsRedirect() bool {
	switch h.Status {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect,
		http.StatusPermanentRedirect:
		return true
	}
	return false
}

// OtherSite returns the address of another site to which a head from DecodeHead may lead a client, or "". It takes any
// status from 300 to 399 for a redirect, as curl does.
func (h Head) OtherSite(p Public) string {
	if h.Status < http.StatusMultipleChoices || h.Status >= http.StatusBadRequest {
		return ""
	}
	for _, address := range h.Header["Location"] {
		u, err := url.Parse(address)
		if err != nil { // DecodeHead lets no such address pass
			return address
		}
		getsHeaders := slices.Contains([]string{"", "http", "https", "ws", "wss"}, u.Scheme)
		if getsHeaders && u.Host != "" && !p.HasHost(u) {
			return address
		}
	}
	return ""
}

// AddressError refuses an answer that would look complete without an address that may not pass.
type AddressError struct {
	// Role is what the answer does with the address.
	Role    string
	Address string
	// IsBelow is true if the address is below the URL of --forward, so that only its form is at fault.
	IsBelow bool
}

func (e *AddressError) Error() string {
	place, _, _ := strings.Cut(e.Address, "?") // a query may have a signature
	fault := "which is not below the URL of --forward"
	if e.IsBelow {
		fault = "in a form that can't be passed on safely"
	}
	return fmt.Sprintf("the server has got the request, and %s %.200q, %s", e.Role, place, fault)
}

// isBelow reports whether a mapped address begins with the function's path.
func (p Public) isBelow(address string) bool {
	return strings.HasPrefix(strings.TrimPrefix(address, p.Origin), p.Function+"/")
}

// checkAddresses removes the addresses that a caller may not get, or returns an *AddressError.
func (h Head) checkAddresses(p Public, dropped *Dropped) error {
	for _, name := range []string{"Location", "Content-Location"} {
		i := slices.IndexFunc(h.Header[name], func(address string) bool { return !p.allows(address) })
		if i < 0 {
			continue
		}
		address := h.Header[name][i]
		if name == "Location" && h.IsRedirect() {
			return &AddressError{Role: "redirects to", Address: address, IsBelow: p.isBelow(address)}
		}
		if p.isBelow(address) {
			return &AddressError{Role: "refers to", Address: address, IsBelow: true}
		}
		delete(h.Header, name)
		dropped.note(name)
	}
	return h.checkLinks(p, dropped)
}
