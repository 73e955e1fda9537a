package worker

import (
	"log/slog"
	"path"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"reparto/internal/wire/method"
)

// Limits of the contract.
const (
	maxDescriptorBytes = 1 << 20
	maxDescriptorFiles = 1024
)

// methodInfo is the part of a registration that describes gRPC methods.
type methodInfo struct {
	Descriptors []byte
	Repeatable  []string
}

// describeMethods looks up functions among the services and methods
// in files. The names are enough, so handlers can be merged and wrapped freely.
func describeMethods(functions []string, files *protoregistry.Files, log *slog.Logger) (info methodInfo) {
	set, seen := &descriptorpb.FileDescriptorSet{}, map[string]bool{}
	for _, f := range functions {
		if service, isRoute := method.ServiceOfRoute(f); isRoute {
			if found, err := files.FindDescriptorByName(protoreflect.FullName(service)); err == nil {
				addFile(set, found.ParentFile(), seen)
			}
			continue
		}
		service, ok := method.Service(f)
		if !ok {
			continue
		}
		found, _ := files.FindDescriptorByName(protoreflect.FullName(service + "." + path.Base(f)))
		m, ok := found.(protoreflect.MethodDescriptor)
		if !ok {
			continue
		}
		if o, _ := m.Options().(*descriptorpb.MethodOptions); o.GetIdempotencyLevel() != descriptorpb.MethodOptions_IDEMPOTENCY_UNKNOWN {
			info.Repeatable = append(info.Repeatable, f)
		}
		addFile(set, m.ParentFile(), seen)
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(set) // the balancer keeps equal sets once
	if err != nil || len(encoded) > maxDescriptorBytes || len(set.File) > maxDescriptorFiles {
		log.Warn("the descriptors are too large or invalid; the balancer's reflection omits the services", "bytes", len(encoded), "files", len(set.File), "error", err)
		return info
	}
	info.Descriptors = encoded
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
