package api

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/engine/dispatch"
)

// Confirmer protects answers against a failover of the store; see dispatch.Dispatcher.
type Confirmer interface {
	MarkReads() dispatch.ReadMark
	ConfirmReads(ctx context.Context, since dispatch.ReadMark) error
}

// finalAnswers are the codes with which a call reports a stored state, so that its caller stops trying. Most of the
// refusals can mean "done already": a deleted task is not found, and a retried one is not finished.
var finalAnswers = []codes.Code{codes.OK, codes.NotFound, codes.FailedPrecondition, codes.Aborted}

// confirmAnswer replaces the final answer of a call with STORE_UNAVAILABLE, unless it would outlast a failover. The call
// may have found its change in place and written nothing, although the attempt that made the change has failed at
// another balancer. Each RPC that can acknowledge a change in this way defers confirmAnswer before its first read.
func (s *shared) confirmAnswer(ctx context.Context, since dispatch.ReadMark, answer *error) {
	if !slices.Contains(finalAnswers, status.Code(*answer)) {
		return
	}
	if err := s.confirmer.ConfirmReads(ctx, since); err != nil {
		*answer = failed(ctx, s.log.log, err)
	}
}
