package worker

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"

	"reparto/gen/reason"
	"reparto/internal/text/clip"
	"reparto/internal/wire"
	"reparto/internal/wire/method"
	"reparto/worker/internal/failure"
)

// maxResultMetadata is the contract's limit in bytes, also for a status.
const maxResultMetadata = 16 << 10

// unaryMethod runs tasks as calls to a gRPC method.
type unaryMethod struct {
	name      string
	impl      any
	call      grpc.MethodHandler
	intercept grpc.UnaryServerInterceptor
}

func (m *unaryMethod) handle(ctx context.Context, t Task) ([]byte, error) {
	stream := newMethodStream(m.name)
	inner := grpc.NewContextWithServerTransportStream(metadata.NewIncomingContext(ctx, method.DecodeRequest(t.Metadata)), stream)
	payload := t.Payload
	resp, err := m.call(m.impl, inner, func(req any) error { return decodeRequest(payload, req) }, m.intercept)
	if err := attachMetadata(ctx, stream.End()); err != nil {
		return nil, err
	}
	if err != nil {
		return nil, failWithStatus(err)
	}
	result, err := encodeResponse(resp)
	if err != nil {
		return nil, failWithStatus(err)
	}
	return result, nil
}

// decodeRequest returns a status. A *wire.Raw gets the bytes themselves.
func decodeRequest(data []byte, req any) error {
	if raw, isRaw := req.(*wire.Raw); isRaw {
		*raw = data
		return nil
	}
	if err := proto.Unmarshal(data, messageOf(req)); err != nil {
		return status.Errorf(codes.Internal, "the request can't be decoded: %v", err)
	}
	return nil
}

// encodeResponse is the counterpart of decodeRequest.
func encodeResponse(resp any) ([]byte, error) {
	if raw, isRaw := resp.(*wire.Raw); isRaw {
		return *raw, nil
	}
	data, err := proto.Marshal(messageOf(resp))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "the response can't be encoded: %v", err)
	}
	return data, nil
}

// attachMetadata adds metadata to the answer of the job in ctx, or returns the job's error if there is too much.
func attachMetadata(ctx context.Context, md map[string]string) error {
	if md == nil {
		return nil
	}
	if n := method.Bytes(md); n > maxResultMetadata {
		return metadataTooLarge("the response metadata", n)
	}
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		j.setResultMetadata(md)
	}
	return nil
}

// setResultMetadata adds metadata to the answer, unless it is too late: middleware may have
// returned without waiting for the method.
func (j *job) setResultMetadata(md map[string]string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.over {
		j.answer.ResultMetadata = md
	}
}

// messageOf returns a message of either version of the protobuf API. It panics for other
// values, which fails the task.
func messageOf(v any) proto.Message {
	if m, ok := v.(proto.Message); ok {
		return m
	}
	return protoadapt.MessageV2Of(v.(protoadapt.MessageV1))
}

// failWithStatus converts the error of a method as a grpc.Server does.
func failWithStatus(err error) error {
	st, ok := status.FromError(err)
	if !ok {
		st = status.FromContextError(err)
	}
	p := st.Proto()
	p.Message = clip.Valid(p.Message, failure.MaxMessageLen)
	encoded, invalid := proto.Marshal(p)
	if invalid != nil {
		return fmt.Errorf("the status can't be encoded: %w", invalid)
	}
	if len(encoded) > maxResultMetadata {
		return metadataTooLarge("the status", len(encoded))
	}
	return &failure.Error{Err: err, Reason: string(reason.RPCStatus), Status: encoded}
}

func metadataTooLarge(what string, size int) error {
	return Fail(string(reason.MetadataTooLarge), fmt.Errorf("%s has %d bytes; at most %d are allowed", what, size, maxResultMetadata))
}
