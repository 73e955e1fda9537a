package httpport

import (
	"net/http"
	"slices"

	"connectrpc.com/connect/v2"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
)

// tokenFollowingRedirects returns a header in which a client would take a token of the balancer to the site that it is
// redirected to, or "". Clients drop only Authorization and Cookie there.
func tokenFollowingRedirects(h http.Header, who *admission.Caller) string {
	if auth.TokenOf(h[ownAuthorization], nil) != "" {
		return ownAuthorization
	}
	for _, name := range credentialHeaders {
		isDropped := name == "Authorization" || name == "Cookie"
		if !isDropped && slices.ContainsFunc(h[name], who.IsTokenIn) {
			return name
		}
	}
	return ""
}

// withheldRedirect is the answer in place of a redirect that would hand a token to another site.
type withheldRedirect struct {
	forwardProblem
	// Location is whole, since the caller needs its signature to request it.
	Location string `json:"location"`
}

// refuseRedirect answers with 403, since clients repeat a request after a 5xx. header has the caller's token.
func refuseRedirect(w *response, location, header string) {
	message := "the server has handled the request, and redirects to " + location + " on another site, which would " +
		"get Reparto's token in " + header + ": request that address without the token. To follow such redirects, " +
		"send Reparto's token only in Authorization, and give the server's key to its worker with --forward-token-file"
	p := problem{Code: connect.CodePermissionDenied.String(), Reason: string(reason.ContentWithheld), Message: message}
	w.instead = 0 // a failure after the head changes nothing
	writeForwardProblem(w, http.StatusForbidden, withheldRedirect{newForwardProblem(p), location})
}
