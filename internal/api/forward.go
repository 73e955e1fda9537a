package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/wire/forward"
)

// IsForwarded reports whether requests for a function may wait for an HTTP server: workers forward it, or did within
// Options.RememberMethods, or an operator expects some. No worker may offer it as an ordinary function.
func (s *Tasks) IsForwarded(function string) bool {
	route, found := s.backend.FindMethod(forward.Route(function))
	isKnown := found && (route.Offered || time.Since(route.Withdrawn) < s.opt.RememberMethods)
	return (isKnown || s.expectsServer(function)) && !s.isOrdinary(function)
}

// expectsServer reports whether a function has limits, and has never been an ordinary one. Its requests wait for the
// first worker, so that an autoscaler sees their demand.
func (s *Tasks) expectsServer(function string) bool {
	if _, wasOrdinary := s.backend.FindMethod(function); wasOrdinary || !forward.IsFunction(function) {
		return false
	}
	limits, _ := s.admin.backend.FunctionLimits(function)
	return !limits.IsZero()
}

// isOrdinary reports whether a worker that does not forward offers a function below forward.Prefix.
func (s *Tasks) isOrdinary(function string) bool {
	asMethod, _ := s.backend.FindMethod(function)
	return asMethod.Offered
}

// CheckForwarded returns an error for the peer unless the caller may call the function, and that is forwarded.
// Like CheckMethod, it waits while workers may still be reconnecting after the start.
func (s *Tasks) CheckForwarded(ctx context.Context, function string) error {
	if err := admission.From(ctx).MaySubmit(function); err != nil {
		return Refuse(err)
	}
	found, err := s.awaitWorkers(ctx, func() bool { return s.IsForwarded(function) })
	if found || err != nil {
		return err
	}
	s.countNoWorker(function)
	message := fmt.Sprintf("no worker forwards %s, or its server is not ready: start one with --forward", function)
	if s.isOrdinary(function) {
		message = fmt.Sprintf("a worker offers %s as an ordinary function: give that or the HTTP server another name", function)
	}
	return NewRefusal(codes.Unavailable, reason.NoWorker, message)
}
