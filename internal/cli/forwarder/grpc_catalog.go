package forwarder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"reparto/internal/core/task"
	"reparto/internal/text/parse"
	"reparto/internal/wire"
	"reparto/internal/wire/method"
)

const (
	// catalogTimeout limits all questions about the server's services together.
	catalogTimeout = time.Minute
	// maxFiles limits the imports that the worker asks for; a registration may not have more files.
	maxFiles = 1024
)

// catalog describes the services that the worker offers.
type catalog struct {
	services []string
	// described has the services in the server's descriptors, by full name. It is empty without reflection.
	described map[string]*descriptorpb.ServiceDescriptorProto
	// files has those descriptors, unless they are invalid. For example, grpc-js describes a map field wrongly.
	files *protoregistry.Files
}

// unaryMethods returns the names of the unary methods of each service, for which the worker offers functions of their
// own. It leaves to the routes those for which a worker has no room.
func (c *catalog) unaryMethods() map[string][]string {
	all, room := map[string][]string{}, task.MaxWorkerFuncs-len(c.services)
	for _, name := range c.services {
		for _, m := range c.described[name].GetMethod() {
			isUnary := !m.GetClientStreaming() && !m.GetServerStreaming()
			isValid := protoreflect.Name(m.GetName()).IsValid() && task.CheckFunction(method.Route(name)+m.GetName()) == nil
			if isUnary && isValid && room > 0 {
				all[name] = append(all[name], m.GetName())
				room--
			}
		}
	}
	return all
}

// readCatalog asks the server for its services. An error that is no mismatchError may pass.
func (h *grpcHandler) readCatalog(ctx context.Context, isReady bool) (*catalog, error) {
	ctx, cancel := context.WithTimeout(h.server.outgoing(ctx), catalogTimeout)
	defer cancel()
	r, listed, err := openReflection(ctx, h.conn)
	mayBeLoading := !isReady && status.Code(err) != codes.Unimplemented
	if isPassing(err) || err != nil && mayBeLoading {
		return nil, err
	}
	if err != nil {
		return h.catalogWithoutReflection(ctx, err)
	}
	listed = slices.DeleteFunc(listed, method.Reserved)
	c := &catalog{services: h.server.services}
	if c.services == nil {
		c.services = slices.DeleteFunc(slices.Clone(listed), h.isUnfit)
	}
	if n := len(c.services); n == 0 || n > task.MaxWorkerFuncs {
		return nil, mismatchf("the server lists %d services, and a worker offers 1 to %d: %s",
			n, task.MaxWorkerFuncs, h.server.nameServices())
	}
	c.files, err = r.files(c.services)
	if isPassing(err) {
		return nil, err
	}
	if err != nil {
		h.log.Warn("the server's descriptors are invalid, so the balancer's reflection omits its services", "error", err)
		c.files = new(protoregistry.Files)
	}
	c.described = r.services()
	for _, name := range c.services {
		if !slices.Contains(listed, name) && c.described[name] == nil {
			return nil, mismatchf("the server has no service %s%s Give some of these: %s",
				name, suggestionOrStop(name, listed), strings.Join(listed, ", "))
		}
	}
	return c, nil
}

// suggestionOrStop ends a sentence about an unknown name.
func suggestionOrStop(name string, known []string) string {
	if suggestion := parse.Suggestion(name, known); suggestion != "" {
		return suggestion
	}
	return "."
}

// isUnfit reports and logs that a worker can't offer a service that the server has listed.
func (h *grpcHandler) isUnfit(service string) bool {
	err := checkService(service)
	if err != nil {
		h.log.Warn("the worker leaves out a service of the server", "error", err)
	}
	return err != nil
}

// isPassing reports whether the next try of a call may succeed.
func isPassing(err error) bool {
	passing := []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.ResourceExhausted}
	return slices.Contains(passing, status.Code(err))
}

func (s *GRPCServer) nameServices() string {
	return "name the services, as in --forward shop.Cart,shop.Pay=" + s.URL()
}

// catalogWithoutReflection returns the services that the flag names. cause is the error of reflection.
func (h *grpcHandler) catalogWithoutReflection(ctx context.Context, cause error) (*catalog, error) {
	code := status.Code(cause)
	switch {
	case h.server.services != nil:
	case code == codes.Unauthenticated || code == codes.PermissionDenied:
		return nil, mismatchf("the server refuses to list its services (%v): give its token with --forward-token-file, or %s",
			cause, h.server.nameServices())
	default:
		return nil, mismatchf("the server has no reflection (%v): %s; for an HTTP server, give NAME=http://HOST:PORT",
			cause, h.server.nameServices())
	}
	for _, name := range h.server.services {
		// Only grpc-go's servers tell an unknown service from an unknown method.
		err := h.conn.Invoke(ctx, method.Route(name)+"RepartoChecksTheServiceName", new(wire.Raw), new(wire.Raw))
		if status.Convert(err).Message() == "unknown service "+name {
			return nil, mismatchf("the server has no service %s: give the package and the name from its proto file, "+
				"such as shop.Cart", name)
		}
	}
	return &catalog{services: h.server.services, files: new(protoregistry.Files)}, nil
}

// reflection is a stream of either version of the reflection service, whose messages have the same encoding.
type reflection struct {
	stream grpc.ClientStream
	byName map[string]*descriptorpb.FileDescriptorProto
}

// openReflection also returns the sorted names of the server's services. The stream ends with ctx.
func openReflection(ctx context.Context, conn *grpc.ClientConn) (r *reflection, services []string, err error) {
	for _, version := range []string{"v1", "v1alpha"} {
		r = &reflection{byName: map[string]*descriptorpb.FileDescriptorProto{}}
		r.stream, err = conn.NewStream(ctx, anyKind, "/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo")
		if err != nil {
			return nil, nil, err
		}
		services, err = r.list()
		if status.Code(err) != codes.Unimplemented {
			break
		}
	}
	return r, services, err
}

func (r *reflection) ask(req *reflectionpb.ServerReflectionRequest) (*reflectionpb.ServerReflectionResponse, error) {
	if err := r.stream.SendMsg(req); err != nil && !errors.Is(err, io.EOF) { // for EOF, RecvMsg returns the reason
		return nil, err
	}
	resp := new(reflectionpb.ServerReflectionResponse)
	return resp, r.stream.RecvMsg(resp)
}

func (r *reflection) list() (services []string, _ error) {
	resp, err := r.ask(&reflectionpb.ServerReflectionRequest{
		MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{ListServices: "*"},
	})
	if err != nil {
		return nil, err
	}
	if refusal := resp.GetErrorResponse(); refusal != nil {
		return nil, errors.New(refusal.GetErrorMessage())
	}
	for _, service := range resp.GetListServicesResponse().GetService() {
		services = append(services, service.GetName())
	}
	slices.Sort(services)
	return slices.Compact(services), nil
}

// files returns the files of the services with their imports, but for those that the server does not have.
func (r *reflection) files(services []string) (*protoregistry.Files, error) {
	var imports []string
	for _, service := range services {
		more, err := r.fetch(&reflectionpb.ServerReflectionRequest{
			MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service},
		})
		if err != nil {
			return nil, err
		}
		imports = append(imports, more...)
	}
	for asked := map[string]bool{}; len(imports) > 0 && len(asked) < maxFiles; imports = imports[1:] {
		name := imports[0]
		if r.byName[name] != nil || asked[name] {
			continue
		}
		asked[name] = true
		more, err := r.fetch(&reflectionpb.ServerReflectionRequest{
			MessageRequest: &reflectionpb.ServerReflectionRequest_FileByFilename{FileByFilename: name},
		})
		if err != nil {
			return nil, err
		}
		imports = append(imports, more...)
	}
	set := &descriptorpb.FileDescriptorSet{File: slices.Collect(maps.Values(r.byName))}
	return protodesc.FileOptions{AllowUnresolvable: true}.NewFiles(set)
}

// services returns those in the files that were fetched, by full name.
func (r *reflection) services() map[string]*descriptorpb.ServiceDescriptorProto {
	all := map[string]*descriptorpb.ServiceDescriptorProto{}
	for _, file := range r.byName {
		for _, service := range file.GetService() {
			name := protoreflect.FullName(file.GetPackage()).Append(protoreflect.Name(service.GetName()))
			all[string(name)] = service
		}
	}
	return all
}

// fetch keeps the files in the answer to a request, and returns the imports of the new ones.
func (r *reflection) fetch(req *reflectionpb.ServerReflectionRequest) (imports []string, _ error) {
	resp, err := r.ask(req)
	if err != nil {
		return nil, err
	}
	for _, encoded := range resp.GetFileDescriptorResponse().GetFileDescriptorProto() {
		file := new(descriptorpb.FileDescriptorProto)
		if err := proto.Unmarshal(encoded, file); err != nil {
			return nil, fmt.Errorf("decode a file: %w", err)
		}
		if r.byName[file.GetName()] == nil {
			r.byName[file.GetName()] = file
			imports = append(imports, file.GetDependency()...)
		}
	}
	return imports, nil
}
