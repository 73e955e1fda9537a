package doctor

import (
	"fmt"
	"slices"
	"time"

	"reparto/internal/text/timespan"
)

// Advice lists changes to a proxy's configuration.
type Advice struct {
	Proxy string `json:"proxy"`
	// Because is the evidence that identified the proxy; empty if the proxy is only a
	// guess.
	Because string `json:"because,omitempty"`
	// Lines are lines of the configuration, each followed by its reason.
	Lines []string `json:"lines"`
}

// kind is the kind of a fault.
type kind int

const (
	idleCut   kind = iota + 1 // a stream was cut while it was idle
	tooLarge                  // a message was too large to pass
	volumeCut                 // a stream was cut after a number of bytes
	noHTTP2                   // only HTTP/1, without TLS
	noALPN                    // only HTTP/1, over TLS
	badPage                   // an HTTP error page instead of a gRPC answer; its status is in fault.what
	scattered                 // calls of one connection reach several balancers
)

// fault is a fault that a change to a proxy's configuration can fix.
type fault struct {
	kind  kind
	after time.Duration // for idleCut: the time after which the stream was cut
	what  string
}

func (e *examination) addFault(t fault) {
	if !slices.ContainsFunc(e.faults, func(o fault) bool { return o.kind == t.kind }) {
		e.faults = append(e.faults, t)
	}
}

// line is a line of a configuration and the reason for it.
type line struct{ text, why string }

// advice returns the lines to change in the configuration of the proxy that was
// recognised. If none was, it returns the lines for HAProxy and for Nginx; Caddy is not
// included, because it can always be recognised.
func (e *examination) advice() []Advice {
	if len(e.faults) == 0 {
		return nil
	}
	books := map[string]func(fault) []line{haproxy: linesOfHAProxy, nginx: linesOfNginx, caddy: linesOfCaddy}
	names := []string{haproxy, nginx}
	switch {
	case e.proxy.direct:
		books = map[string]func(fault) []line{haproxy: bytesOfHAProxy, nginx: bytesOfNginx}
	case books[e.proxy.name] != nil:
		names = []string{e.proxy.name}
	case e.proxy.name != "":
		return nil // a proxy without known lines
	}
	var all []Advice
	for _, name := range names {
		a := Advice{Proxy: name}
		if len(names) == 1 {
			a.Because = e.proxy.because
		}
		var lines []line
		for _, t := range e.faults {
			lines = append(lines, books[name](t)...)
		}
		wide := 0
		for _, l := range lines {
			wide = max(wide, len(l.text))
		}
		for _, l := range lines {
			a.Lines = append(a.Lines, fmt.Sprintf("%-*s  # %s", wide, l.text, l.why))
		}
		if len(a.Lines) > 0 {
			all = append(all, a)
		}
	}
	return all
}

// longer returns the reason for a longer time limit.
func longer(t fault) string {
	return fmt.Sprintf("idle streams were cut after %s; make it longer than the longest task", timespan.Rounded(t.after))
}

func linesOfHAProxy(t fault) []line {
	const server = "server balancer1 BALANCER:9090 proto h2 check"
	switch t.kind {
	case idleCut:
		return []line{{"timeout client  1h", longer(t)}, {"timeout server  1h", "likewise, on the balancer's side"}}
	case tooLarge, volumeCut:
		return []line{{"http-request deny …", "HAProxy has no limit of its own on bodies: look for such a rule on req.body_size or content-length, and at what stands behind it"}}
	case noHTTP2:
		return []line{{"bind :9090 proto h2", "HTTP/2 in the clear, where clients dial"}}
	case noALPN:
		return []line{{"bind :9090 ssl crt FILE alpn h2", "HTTP/2 over TLS, where clients dial"}}
	case badPage:
		switch t.what {
		case "404":
			return []line{{"default_backend balancers", "clients' calls find no balancer: all paths belong there"}}
		case "413":
			return linesOfHAProxy(fault{kind: tooLarge})
		}
		return []line{{server, "HTTP/2 to the balancer; if it is so already, no balancer answers there (" + t.what + ")"}}
	case scattered:
		return []line{{"balance source", "calls of one client reach one balancer, which knows what it has enqueued"}}
	}
	return nil
}

func linesOfNginx(t fault) []line {
	switch t.kind {
	case idleCut:
		return []line{
			{"grpc_read_timeout 1h;", longer(t)},
			{"grpc_send_timeout 1h;", "likewise, towards the balancer"},
			{"client_body_timeout 1h;", "likewise, of clients and workers that have nothing to send"},
		}
	case tooLarge, volumeCut:
		return []line{{"client_max_body_size 0;", "it counts all that passes on one stream, not a message alone"}}
	case noHTTP2:
		return []line{{"listen 9090 http2;", "HTTP/2 in the clear, where clients dial; from 1.25.1 on: listen 9090; http2 on;"}}
	case noALPN:
		return []line{{"listen 9090 ssl http2;", "HTTP/2 over TLS, where clients dial; from 1.25.1 on: listen 9090 ssl; http2 on;"}}
	case badPage:
		if t.what == "413" {
			return linesOfNginx(fault{kind: tooLarge})
		}
		return []line{{"location / { grpc_pass grpc://BALANCER:9090; }", "all paths, and by HTTP/2 (proxy_pass speaks HTTP/1); if it is so already, no balancer answers there (" + t.what + ")"}}
	case scattered:
		return []line{{"hash $remote_addr consistent;", "in the upstream block: calls of one client reach one balancer, which knows what it has enqueued"}}
	}
	return nil
}

func linesOfCaddy(t fault) []line {
	const options = "in the global options, servers { timeouts { … } }: "
	switch t.kind {
	case idleCut:
		return []line{
			{"read_body 0s", options + "else a stream ends after that time, as one request, whatever passes on it"},
			{"write 0s", options + "likewise, of the answer"},
			{"read_body_idle 1h", options + longer(t) + " (needs Caddy 2.11.6 or later, whose default is 1m; older versions reject the line)"},
		}
	case tooLarge, volumeCut:
		return []line{{"request_body { max_size … }", "take it out: it counts all that passes on one stream, not a message alone"}}
	case noHTTP2:
		return []line{{"protocols h1 h2 h2c", "in the global options, servers { … }: HTTP/2 in the clear, where clients dial"}}
	case noALPN:
		return []line{{"protocols h1 h2", "in the global options, servers { … }: HTTP/2 over TLS, where clients dial"}}
	case badPage:
		if t.what == "413" {
			return linesOfCaddy(fault{kind: tooLarge})
		}
		return []line{{"reverse_proxy h2c://BALANCER:9090", "all paths, and by HTTP/2 (without h2c:// it speaks HTTP/1); if it is so already, no balancer answers there (" + t.what + ")"}}
	case scattered:
		return []line{{"lb_policy ip_hash", "in reverse_proxy: calls of one client reach one balancer, which knows what it has enqueued"}}
	}
	return nil
}

// bytesOfHAProxy and bytesOfNginx are for proxies that forward bytes without parsing
// HTTP.
func bytesOfHAProxy(t fault) []line {
	if t.kind != idleCut {
		return nil
	}
	return []line{
		{"timeout client  1h", longer(t) + " (mode tcp)"},
		{"timeout server  1h", "likewise, on the balancer's side"},
		{"timeout tunnel  1h", "if there is one, it counts in place of the two"},
	}
}

func bytesOfNginx(t fault) []line {
	if t.kind != idleCut {
		return nil
	}
	return []line{{"proxy_timeout 1h;", longer(t) + " (stream module)"}}
}
