package worker

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"reparto/gen/reason"
	"reparto/internal/wire/method"
)

// Limits of the contract.
const (
	maxResultMetadata  = 16 << 10 // bytes; the same for a status
	maxDescriptorBytes = 1 << 20
	maxDescriptorFiles = 1024
)

// unaryMethod runs tasks as calls to a gRPC method.
type unaryMethod struct {
	name      string
	impl      any
	call      grpc.MethodHandler
	intercept grpc.UnaryServerInterceptor
}

func (m *unaryMethod) handle(ctx context.Context, t Task) ([]byte, error) {
	stream := &callStream{method: m.name}
	inner := grpc.NewContextWithServerTransportStream(metadata.NewIncomingContext(ctx, method.DecodeRequest(t.Metadata)), stream)
	payload := t.Payload
	resp, err := m.call(m.impl, inner, func(req any) error {
		if err := proto.Unmarshal(payload, messageOf(req)); err != nil {
			return status.Errorf(codes.Internal, "the request can't be decoded: %v", err)
		}
		return nil
	}, m.intercept)
	if md := stream.end(); md != nil {
		if n := method.Bytes(md); n > maxResultMetadata {
			return nil, metadataTooLarge("the response metadata", n)
		}
		if j, ok := ctx.Value(jobKey{}).(*job); ok {
			j.setResultMetadata(md)
		}
	}
	if err != nil {
		return nil, failWithStatus(err)
	}
	result, err := proto.Marshal(messageOf(resp))
	if err != nil {
		return nil, failWithStatus(status.Errorf(codes.Internal, "the response can't be encoded: %v", err))
	}
	return result, nil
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

// statusError is the error of a method, with its google.rpc.Status.
type statusError struct {
	error
	encoded []byte
}

func (e *statusError) Unwrap() error { return e.error }

// failWithStatus converts the error of a method as a grpc.Server does.
func failWithStatus(err error) error {
	st, ok := status.FromError(err)
	if !ok {
		st = status.FromContextError(err)
	}
	p := st.Proto()
	p.Message = cut(strings.ToValidUTF8(p.Message, "\uFFFD"), maxMessageLen)
	encoded, invalid := proto.Marshal(p)
	if invalid != nil {
		return fmt.Errorf("the status can't be encoded: %w", invalid)
	}
	if len(encoded) > maxResultMetadata {
		return metadataTooLarge("the status", len(encoded))
	}
	return Fail(string(reason.RPCStatus), &statusError{err, encoded})
}

func metadataTooLarge(what string, size int) error {
	return Fail(string(reason.MetadataTooLarge), fmt.Errorf("%s has %d bytes; at most %d are allowed", what, size, maxResultMetadata))
}

// callStream collects the headers and trailers of a call. It is its grpc.ServerTransportStream.
type callStream struct {
	method string

	mu              sync.Mutex
	header, trailer metadata.MD
	headerSent      bool
}

func (s *callStream) Method() string { return s.method }

func (s *callStream) SetHeader(md metadata.MD) error { return s.addHeader(md, false) }

// SendHeader only closes the headers: they are sent with the response.
func (s *callStream) SendHeader(md metadata.MD) error { return s.addHeader(md, true) }

func (s *callStream) addHeader(md metadata.MD, last bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.headerSent {
		return status.Error(codes.Internal, "the headers have already been sent")
	}
	s.header, s.headerSent = metadata.Join(s.header, md), last
	return nil
}

func (s *callStream) SetTrailer(md metadata.MD) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trailer = metadata.Join(s.trailer, md)
	return nil
}

// end returns the metadata of the result; nil if there is none.
func (s *callStream) end() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.headerSent = true
	return method.Encode(method.Encode(nil, method.Header, s.header), method.Trailer, s.trailer)
}

// methodInfo is the part of a registration that describes gRPC methods.
type methodInfo struct {
	descriptors []byte
	repeatable  []string
}

// describeMethods looks up functions among the methods that generated code has registered
// with protobuf. The names are enough, so handlers can be merged and wrapped freely.
func describeMethods(functions []string, log *slog.Logger) (info methodInfo) {
	set, seen := &descriptorpb.FileDescriptorSet{}, map[string]bool{}
	for _, f := range functions {
		service, ok := method.Service(f)
		if !ok {
			continue
		}
		found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + path.Base(f)))
		m, ok := found.(protoreflect.MethodDescriptor)
		if !ok {
			continue
		}
		if o, _ := m.Options().(*descriptorpb.MethodOptions); o.GetIdempotencyLevel() != descriptorpb.MethodOptions_IDEMPOTENCY_UNKNOWN {
			info.repeatable = append(info.repeatable, f)
		}
		addFile(set, m.ParentFile(), seen)
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(set) // the balancer keeps equal sets once
	if err != nil || len(encoded) > maxDescriptorBytes || len(set.File) > maxDescriptorFiles {
		log.Warn("the descriptors are too large or invalid; the balancer's reflection omits the services", "bytes", len(encoded), "files", len(set.File), "error", err)
		return info
	}
	info.descriptors = encoded
	return info
}

// addFile adds a file to a set, after all that it imports.
func addFile(set *descriptorpb.FileDescriptorSet, f protoreflect.FileDescriptor, seen map[string]bool) {
	if seen[f.Path()] || f.IsPlaceholder() {
		return
	}
	seen[f.Path()] = true
	for i := range f.Imports().Len() {
		addFile(set, f.Imports().Get(i).FileDescriptor, seen)
	}
	set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
}
