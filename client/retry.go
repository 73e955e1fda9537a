package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"reparto/client/internal/retry"
	pb "reparto/gen/reparto/v1"
)

// Invoke makes a unary call for which this package has no method; package client/admin
// uses it. method is the full name, such as "/reparto.v1.AdminService/ListWorkers"; req
// and resp are its messages. While no balancer accepts the call, Invoke retries it for as
// long as the connect timeout, so the call must be safe to repeat. The error is an
// *Error.
func (c *Client) Invoke(ctx context.Context, method string, req, resp proto.Message) error {
	if c.isClosed() {
		return c.errClosed("")
	}
	policy := c.policy()
	if method == pb.PayloadService_CollectBlobs_FullMethodName {
		policy.Work = collectionTime
	}
	invoke := func(ctx context.Context, req *proto.Message, o ...grpc.CallOption) (*proto.Message, error) {
		return nil, c.guard.Invoke(ctx, method, *req, resp, o...)
	}
	if _, err := retry.Call(ctx, policy, invoke, &req); err != nil {
		return c.callError(ctx, "", err)
	}
	return nil
}

// collectionTime is how long a balancer may take to collect its blob store. It lists all objects, and deletes none in
// the first minute after its start.
const collectionTime = time.Hour

// callWithRetry is retry.Call with the errors of this package. It also ends when the
// Client is closed.
func callWithRetry[Q, A any](ctx context.Context, c *Client, id string, call retry.Unary[Q, A], q *Q) (*A, error) {
	if c.isClosed() {
		return nil, c.errClosed(id)
	}
	answer, err := retry.Call(ctx, c.policy(), call, q)
	if err != nil {
		return nil, c.callError(ctx, id, err)
	}
	return answer, nil
}

func (c *Client) policy() retry.Policy {
	return retry.Policy{Connect: c.opt.connectTimeout, Restart: c.opt.restartTimeout, Life: c.life}
}

// callError converts the error of a call that was made under ctx.
func (c *Client) callError(ctx context.Context, id string, err error) error {
	if c.life.Err() != nil {
		return c.errClosed(id)
	}
	if ctx.Err() != nil {
		return errContext(ctx, id)
	}
	if none, ok := errors.AsType[*retry.NoBalancer](err); ok {
		return c.errNoConnection(id, none.Last)
	}
	e := fromStatus(err)
	e.TaskID = id
	return e
}

func (c *Client) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// withUnknownFate adds ErrFateUnknown to the error: the balancer may or may not have the
// task.
func withUnknownFate(err error) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	marked := *e
	marked.cause = errors.Join(e.cause, ErrFateUnknown)
	return &marked
}

// tooLarge reports whether the transport rejected a message for its size.
func tooLarge(e *Error) bool {
	return e.Code == codes.ResourceExhausted && e.Reason == "" && strings.Contains(e.Message, "larger than max")
}
