package method

import (
	"encoding/base64"
	"strconv"
	"strings"
)

// Prefixes of keys: for the headers of requests and responses, and for trailers.
const (
	Header  = "rpc:"
	Trailer = "rpc-trailer:"
)

// ownPrefix begins the names that are meant for the balancer.
const ownPrefix = "reparto-"

// Principal is the header in which the balancer names the caller.
const Principal = "reparto-principal"

// traceHeaders have no prefix in a task, where they are its trace context.
var traceHeaders = [...]string{"traceparent", "tracestate"}

// EncodeRequest converts the metadata of a request to that of a task; see Encode.
func EncodeRequest(md map[string][]string) map[string]string {
	m := Encode(nil, Header, md)
	for _, name := range traceHeaders {
		if v, ok := m[Header+name]; ok {
			delete(m, Header+name)
			m[name] = v
		}
	}
	return m
}

// DecodeRequest reverses EncodeRequest, and includes the Principal. The result is not nil.
func DecodeRequest(m map[string]string) map[string][]string {
	md := Decode(m, Header)
	if md == nil {
		md = map[string][]string{}
	}
	for _, name := range traceHeaders {
		if v, ok := m[name]; ok && printable(v) {
			md[name] = []string{v}
		}
	}
	if v, ok := m[Header+Principal]; ok {
		md[Principal] = []string{v}
	}
	return md
}

// Encode adds gRPC metadata to m, which may be nil, and returns m. It omits names that
// concern only one connection or the balancer, and names and values that gRPC forbids.
func Encode(m map[string]string, prefix string, md map[string][]string) map[string]string {
	return encode(m, prefix, md, forwarded)
}

func encode(m map[string]string, prefix string, md map[string][]string, passes func(string) bool) map[string]string {
	for name, values := range md {
		if !passes(name) {
			continue
		}
		n := 0
		for _, v := range values {
			if binary(name) {
				v = base64.RawStdEncoding.EncodeToString([]byte(v))
			} else if !printable(v) {
				continue
			}
			if m == nil {
				m = map[string]string{}
			}
			n++
			m[numbered(prefix+name, n)] = v
		}
	}
	return m
}

// Decode returns the gRPC metadata under a prefix; nil if there is none. m may come from any
// peer: Decode omits what Encode does not write.
func Decode(m map[string]string, prefix string) map[string][]string {
	return decode(m, prefix, forwarded)
}

func decode(m map[string]string, prefix string, passes func(string) bool) (md map[string][]string) {
	for key := range m {
		name, ok := strings.CutPrefix(key, prefix)
		if !ok || !passes(name) { // also if it has a number
			continue
		}
		for n := 1; ; n++ {
			v, ok := m[numbered(key, n)]
			if !ok {
				break
			}
			if v, ok = decodeValue(name, v); !ok {
				continue
			}
			if md == nil {
				md = map[string][]string{}
			}
			md[name] = append(md[name], v)
		}
	}
	return md
}

// Bytes returns the size of all keys and values.
func Bytes(m map[string]string) (n int) {
	for k, v := range m {
		n += len(k) + len(v)
	}
	return n
}

func decodeValue(name, v string) (string, bool) {
	if !binary(name) {
		return v, printable(v)
	}
	b, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(v, "="))
	return string(b), err == nil
}

// numbered returns the key of the nth value, from 1.
func numbered(key string, n int) string {
	if n == 1 {
		return key
	}
	return key + "#" + strconv.Itoa(n)
}

func binary(name string) bool { return strings.HasSuffix(name, "-bin") }

func printable(v string) bool {
	return !strings.ContainsFunc(v, func(c rune) bool { return c < ' ' || c > '~' })
}

// forwarded reports whether a name passes between client and service.
func forwarded(name string) bool {
	switch name {
	case "", "proxy-authorization", "user-agent", "te", "host", "content-type", "content-length", "content-encoding",
		"connection", "proxy-connection", "keep-alive", "trailer", "transfer-encoding", "upgrade":
		return false
	case "grpc-retry-pushback-ms": // from the service to the client's retry policy
		return true
	}
	// x-accel- would let a worker control an Nginx in front of the balancer.
	return !hasPrefix(name, "grpc-", ownPrefix, "x-accel-") && isLegalName(name)
}

func isLegalName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' && c != '.'
	})
}
