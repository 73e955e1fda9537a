package failover

import (
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ended notes the end of a call, or the first response of a stream, and returns the error for the
// caller. Some proxies answer 404 while they have no balancer. For a method that has worked before,
// that becomes UNAVAILABLE, so that the caller tries again.
func (c *Conn) ended(method string, err error) error {
	c.noteRefusal(err)
	_, worked := c.worked.Load(method)
	switch {
	case err == nil && !worked:
		c.worked.Store(method, true)
	case worked && status.Code(err) == codes.Unimplemented:
		// gRPC keeps only the text of an HTTP status.
		if text := status.Convert(err).Message(); strings.Contains(text, "unexpected HTTP status code") {
			return status.Error(codes.Unavailable, text)
		}
	}
	return err
}
