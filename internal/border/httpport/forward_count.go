package httpport

import (
	"hash/maphash"
	"net/http"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/wire/forward"
)

// credentialHeaders are those by which HTTP servers commonly know their callers.
var credentialHeaders = []string{"Authorization", "Cookie", "X-Api-Key", "Api-Key", "X-Goog-Api-Key", "X-Auth-Token"}

// answerSeed is random, so that the hashes of an api.ServerAnswer reveal no credentials.
var answerSeed = maphash.MakeSeed()

// describeRequest returns the parts of an api.ServerAnswer that follow from the request.
func describeRequest(r *http.Request, req *pb.SubmitRequest, who *admission.Caller) (a api.ServerAnswer) {
	if key := req.GetKey(); key != "" {
		a.Key = maphash.String(answerSeed, key)
	}
	var h maphash.Hash
	h.SetSeed(answerSeed)
	write := func(texts ...string) {
		for _, text := range texts {
			_, _ = h.WriteString(text) // a Hash never fails
		}
		_ = h.WriteByte(0)
	}
	write(forward.TagIn(req.GetMetadata())) // only its own server can accept a session
	write(who.Owner())                      // the server gets it as Reparto-Principal
	for _, name := range credentialHeaders {
		write(r.Header[name]...)
	}
	a.Credentials = h.Sum64()
	write(r.Method, pathAsSent(r), "?", r.URL.RawQuery)
	a.Request = h.Sum64()
	return a
}
