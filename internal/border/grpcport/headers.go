package grpcport

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/tap"

	"reparto/gen/reason"
	"reparto/internal/api"
)

const (
	// maxHeaderBytes is the maximum size of a call's headers. That is ample for a token; all other data travels in
	// messages.
	maxHeaderBytes = 64 << 10
	// maxHeaders is their maximum number. A call keeps its headers, and a short one takes ten times its bytes in memory.
	maxHeaders = 256
)

// limitHeaders refuses a call with too many headers. Unlike an interceptor, it sees them without a copy.
func limitHeaders(ctx context.Context, call *tap.Info) (context.Context, error) {
	n := 0
	for _, values := range call.Header {
		n += len(values)
	}
	if n > maxHeaders {
		message := fmt.Sprintf("the call has %d values of metadata: send at most %d", n, maxHeaders)
		return ctx, api.NewRefusal(codes.ResourceExhausted, reason.MetadataTooLarge, message)
	}
	return ctx, nil
}
