package worker

import (
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
)

// credentialsGrace is how long the balancer may refuse credentials that it has accepted before.
// A token file may be half written, or signed with a key that the balancer has yet to fetch.
const credentialsGrace = time.Minute

// finality decides which errors end a Run.
type finality struct {
	// Proven is set once the address and the credentials are known to have worked.
	Proven bool
	// refusedSince is when the balancer began to refuse the credentials; zero if it does not.
	refusedSince time.Time
}

// Final reports whether reconnecting can't help after a session has ended with err. Call it for every
// end.
func (f *finality) Final(registered bool, err error) bool {
	f.Proven = f.Proven || registered
	code := status.Code(err)
	why, own := balancerReason(err)
	if own && code == codes.Unauthenticated && !registered && why != string(reason.TokenExpired) {
		if f.refusedSince.IsZero() {
			f.refusedSince = time.Now()
		}
		return !f.Proven || time.Since(f.refusedSince) >= credentialsGrace
	}
	f.refusedSince = time.Time{}
	switch code {
	case codes.Unimplemented: // a wrong address, or a proxy that has no balancer at the moment
		return !f.Proven
	case codes.Unauthenticated:
		return own && !f.Proven
	case codes.InvalidArgument, codes.PermissionDenied:
		return own
	}
	return code == codes.Aborted && why == string(reason.SessionReplaced)
}

// balancerReason returns the reason of an error that the balancer itself sent. For those of a
// proxy or of gRPC, own is false.
func balancerReason(err error) (reason string, own bool) {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == "reparto" {
			return info.GetReason(), true
		}
	}
	return "", false
}
