package client

import (
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"reparto/gen/reason"
	"reparto/internal/wire/method"
)

// callOptions are the options of a unary call of Conn.
type callOptions struct {
	given               []grpc.CallOption // for a plain call
	headers, trailers   []*metadata.MD
	onFinish            []func(error)
	maxSend, maxReceive int // in bytes
}

// read adds the options of a call. It returns an error if the stream can't honour one, even for a call that will not
// use the stream, so that the error does not depend on the moment.
func (o *callOptions) read(opts []grpc.CallOption) (err error) {
	o.given = opts
	for _, option := range opts {
		switch option := option.(type) {
		case grpc.HeaderCallOption:
			o.headers = append(o.headers, option.HeaderAddr)
		case grpc.TrailerCallOption:
			o.trailers = append(o.trailers, option.TrailerAddr)
		case grpc.OnFinishCallOption:
			o.onFinish = append(o.onFinish, option.OnFinish)
		case grpc.MaxSendMsgSizeCallOption:
			o.maxSend = option.MaxSendMsgSize
		case grpc.MaxRecvMsgSizeCallOption:
			o.maxReceive = option.MaxRecvMsgSize
		case grpc.FailFastCallOption: // without a connection, the call is a plain one
		case grpc.StaticMethodCallOption, grpc.EmptyCallOption:
		default:
			err = &Error{
				Code: codes.InvalidArgument, Reason: string(reason.Options),
				Message: fmt.Sprintf("Client.Conn can't honour the call option %T: make this call on a grpc.ClientConn", option),
			}
		}
	}
	return err
}

// setMetadata gives the caller the headers and trailers in the metadata of an outcome.
func (o *callOptions) setMetadata(ofOutcome map[string]string) {
	for _, to := range o.headers {
		*to = metadata.Join(method.Decode(ofOutcome, method.Header))
	}
	for _, to := range o.trailers {
		*to = metadata.Join(method.Decode(ofOutcome, method.Trailer))
	}
}

// finish reports the end of a call that gRPC has not seen, and returns err.
func (o *callOptions) finish(err error) error {
	for _, report := range o.onFinish {
		report(err)
	}
	return err
}
