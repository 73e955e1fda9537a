package api

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/method"
)

// isRequestContent reports whether a key of metadata has headers or the query of a request to a worker's HTTP server or
// gRPC service. Callers put secrets there, so these keys need the same right as a payload.
func isRequestContent(key string) bool {
	return forward.IsContent(key) || strings.HasPrefix(key, method.Header)
}

// withoutRequestContent returns a copy of metadata for a caller that may not see the payload.
func withoutRequestContent(metadata map[string]string) map[string]string {
	shown := maps.Clone(metadata)
	maps.DeleteFunc(shown, func(key, _ string) bool { return isRequestContent(key) })
	return shown
}

// checkContentFilter refuses a filter whose matches would confirm a guess of withheld metadata.
func checkContentFilter(who *admission.Caller, f *pb.TaskFilter) error {
	if !who.SeesAll() || who.SeesContent(f.GetOwner()) {
		return nil
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(f.GetMetadata())), isRequestContent) {
		return NewRefusal(codes.PermissionDenied, reason.ContentWithheld,
			"the caller may not search the headers and queries of others' requests: give its principal payloads: true")
	}
	return nil
}

// checkAuthorizationFilter refuses a filter whose matches would confirm a guess of an authorization.
func checkAuthorizationFilter(metadata map[string]string) error {
	for key := range metadata {
		if task.IsAuthorizationKey(key) || key == task.WithheldKey {
			return Invalid("filter", "searches "+task.AuthorizationKey+", which is never shown; select by another key")
		}
	}
	return nil
}

// HeadersWithoutToken returns a request's headers without the values that carry a token of the balancer. Libraries
// may send their key in a second header, such as X-Api-Key, and a server that got it could act as the caller.
// The argument is not modified.
func HeadersWithoutToken(who *admission.Caller, headers map[string][]string) map[string][]string {
	kept := make(map[string][]string, len(headers))
	for name, values := range headers {
		if slices.ContainsFunc(values, who.IsTokenIn) {
			values = slices.DeleteFunc(slices.Clone(values), who.IsTokenIn)
		}
		if len(values) > 0 {
			kept[name] = values
		}
	}
	return kept
}

// QueryWithoutToken does the same for the parameters of an escaped query. The others stay as they were sent.
func QueryWithoutToken(who *admission.Caller, query string) string {
	parameters := slices.DeleteFunc(strings.Split(query, "&"), func(parameter string) bool {
		unescaped, _ := url.QueryUnescape(parameter)
		name, value, _ := strings.Cut(unescaped, "=")
		return slices.ContainsFunc([]string{parameter, unescaped, name, value}, who.IsTokenIn)
	})
	return strings.Join(parameters, "&")
}
