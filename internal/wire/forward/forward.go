// Package forward maps an HTTP request to a call that streams, and the pieces of that call to a response.
// worker.proto specifies the mapping, under FORWARDING.
//
// The balancer and the worker don't trust each other's checks, since any client can write a task's metadata and any
// worker can emit pieces. So each Encode and each Decode applies all rules.
package forward

import "strings"

// Prefix begins the name of each forwarded function, which is also its path at the balancer's HTTP port.
const Prefix = "/http/"

// maxName keeps a function within the 128 characters of the contract.
const maxName = 128 - len(Prefix)

// IsName reports whether name may follow Prefix.
func IsName(name string) bool {
	return name != "" && len(name) <= maxName && name[0] != '.' && consistsOf(name, "._-")
}

// IsFunction reports whether a function is named like a forwarded one. An ordinary function may have such a name too.
func IsFunction(function string) bool {
	name, hasPrefix := strings.CutPrefix(function, Prefix)
	return hasPrefix && IsName(name)
}

// IsRequest reports whether a call that streams, with this function and this metadata, stands for an HTTP request.
func IsRequest(function string, metadata map[string]string) bool {
	return IsFunction(function) && metadata[methodKey] != ""
}

// Route returns the path below which the balancer serves a forwarded function. No gRPC method has such a name.
func Route(function string) string { return function + "/" }

// consistsOf reports whether s has only ASCII letters, digits and the characters of punctuation.
func consistsOf(s, punctuation string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool {
		isLetter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
		isDigit := '0' <= c && c <= '9'
		return !isLetter && !isDigit && !strings.ContainsRune(punctuation, c)
	})
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}
