package dial

import (
	"net"
	"strings"

	"reparto/internal/text/loopback"
)

// Loopback reports whether traffic to a gRPC target, such as "localhost:9090" or
// "unix:/run/reparto.sock", stays on this machine. It resolves no names: except for
// localhost, a name may point to another machine later.
func Loopback(target string) bool {
	for _, local := range []string{"unix:", "unix-abstract:"} {
		if strings.HasPrefix(target, local) {
			return true
		}
	}
	for _, scheme := range []string{"dns:", "passthrough:"} {
		if rest, ok := strings.CutPrefix(target, scheme); ok {
			target = rest
			if rest, ok := strings.CutPrefix(target, "//"); ok { // an authority, then the address
				_, target, _ = strings.Cut(rest, "/")
			}
			break
		}
	}
	host, _, err := net.SplitHostPort(target)
	if err != nil {
		host = target
	}
	return loopback.IsHost(host)
}
