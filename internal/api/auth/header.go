package auth

import (
	"strings"

	"reparto/internal/text/textfile"
)

// Header is where a caller may give the balancer's token, in the form of the header Authorization. That header is then
// free for a worker's server.
const Header = "reparto-authorization"

// TokenOf returns the balancer's token among the values of Header and of Authorization, or "". If the caller has sent
// Header at all, only that counts. So one with a certificate can send it empty.
func TokenOf(own, authorization []string) string {
	values := own
	if len(own) == 0 {
		values = authorization
	}
	if len(values) == 0 {
		return ""
	}
	scheme, token, _ := strings.Cut(values[0], " ")
	if !strings.EqualFold(scheme, "bearer") {
		return ""
	}
	return strings.TrimPrefix(strings.TrimSpace(token), textfile.ByteOrderMark) // as in $(cat token)
}
