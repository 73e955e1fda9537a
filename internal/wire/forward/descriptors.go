package forward

import (
	"context"

	"google.golang.org/protobuf/reflect/protoregistry"
)

type descriptorsKey struct{}

// WithDescriptors returns a context for worker.Run, which then looks up its gRPC services in these files.
func WithDescriptors(ctx context.Context, files *protoregistry.Files) context.Context {
	return context.WithValue(ctx, descriptorsKey{}, files)
}

// DescriptorsOf returns the argument of WithDescriptors, or else the files that generated code has registered.
func DescriptorsOf(ctx context.Context) *protoregistry.Files {
	if files, found := ctx.Value(descriptorsKey{}).(*protoregistry.Files); found {
		return files
	}
	return protoregistry.GlobalFiles
}
