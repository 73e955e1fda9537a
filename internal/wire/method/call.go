package method

import (
	"maps"
	"slices"
	"strings"
)

// EncodeCall converts the metadata of a call to that of a StreamTask with method_call. Unlike EncodeRequest, it keeps
// the names that the balancer reads, such as reparto-priority.
func EncodeCall(md map[string][]string) map[string]string {
	return encode(nil, Header, md, reachesBalancer)
}

// DecodeCall reverses EncodeCall. m may come from any peer. The result is nil if m is empty.
func DecodeCall(m map[string]string) map[string][]string { return decode(m, Header, reachesBalancer) }

// OfResponse returns those headers and trailers in a worker's metadata that reach the caller of a plain call.
func OfResponse(m map[string]string) map[string]string {
	headers := Encode(nil, Header, Decode(m, Header))
	return Encode(headers, Trailer, Decode(m, Trailer))
}

// IsLegal reports whether gRPC would send this metadata. EncodeCall omits the names and values that it would refuse.
func IsLegal(md map[string][]string) bool {
	for name, values := range md {
		hasIllegalValue := !binary(name) && slices.ContainsFunc(values, func(v string) bool { return !printable(v) })
		if hasIllegalValue || !isLegalName(name) {
			return false
		}
	}
	return true
}

// SharedByCalls returns the part of a stream's own metadata that each call on the stream inherits, for example an
// address that a proxy has added. A call does not inherit the stream's trace context.
func SharedByCalls(ofStream map[string][]string) map[string][]string {
	shared := maps.Clone(ofStream)
	maps.DeleteFunc(shared, func(name string, _ []string) bool {
		return !reachesBalancer(name) || slices.Contains(traceHeaders[:], name)
	})
	return shared
}

// reachesBalancer reports whether the balancer reads a name of a call's metadata, or passes it on.
func reachesBalancer(name string) bool {
	return forwarded(name) || strings.HasPrefix(name, ownPrefix) && isLegalName(name)
}
