// Package refusal tells programs that bring tasks to a balancer which refusals time can't change.
package refusal

import (
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
)

// Final reports whether the balancer will never accept a call that it has refused in this way.
// Missing rights are not final: they can be granted.
func Final(code codes.Code, why reason.Reason) bool {
	switch code {
	case codes.InvalidArgument, codes.AlreadyExists, codes.FailedPrecondition, codes.OutOfRange:
		return true
	case codes.NotFound: // a proxy gives no reason, and a missing task can be enqueued
		return why != "" && why != reason.TaskNotFound
	case codes.ResourceExhausted:
		return why == reason.MessageTooLarge || why == reason.MetadataTooLarge
	default:
		return false
	}
}
