package grpcport

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"

	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/border/grpcport/descriptors"
	"reparto/internal/engine/dispatch"
)

// attach registers a worker, and its descriptors for as long as the session lasts.
func (s *workService) attach(r dispatch.Registration, encoded []byte) (dispatch.Session, error) {
	if len(encoded) == 0 || s.services.Options().NoMethods {
		ses, err := s.backend.Attach(r)
		return ses, api.Refuse(err)
	}
	set, err := descriptors.Parse(encoded)
	if err != nil {
		return nil, api.Invalid("descriptors", err.Error())
	}
	ses, err := s.backend.Attach(r)
	if err != nil {
		return nil, api.Refuse(err)
	}
	remove, ok := s.described.Add(set, r.Functions)
	if !ok {
		s.opt.Log.Warn("reflection omits the services of a worker: its descriptors exceed what is left of --rpc-descriptor-bytes", "worker_id", ses.WorkerID(), "bytes", len(encoded))
		return ses, nil
	}
	return describedSession{ses, remove}, nil
}

// describedSession removes the descriptors of a worker when its session is detached.
type describedSession struct {
	dispatch.Session
	remove func()
}

func (s describedSession) Detach(cause error) {
	s.remove()
	s.Session.Detach(cause)
}

// registerReflection serves reflection for the services of the server and of workers.
func registerReflection(s *grpc.Server, described *descriptors.Registry) {
	r := reflectionService{reflection.NewServerV1(reflection.ServerOptions{Services: s}), described}
	reflectionpb.RegisterServerReflectionServer(s, r)
	alpha := reflectionpb.ServerReflection_ServiceDesc // both versions have the same messages
	alpha.ServiceName, alpha.Metadata = "grpc.reflection.v1alpha.ServerReflection", "grpc/reflection/v1alpha/reflection.proto"
	s.RegisterService(&alpha, r)
}

type reflectionService struct {
	own       reflectionpb.ServerReflectionServer
	described *descriptors.Registry
}

func (r reflectionService) ServerReflectionInfo(stream reflectionpb.ServerReflection_ServerReflectionInfoServer) error {
	caller := admission.From(stream.Context())
	return r.own.ServerReflectionInfo(reflectionStream{stream, r.described.View(func(function string) bool {
		return caller.SeesAll() || caller.Rights().MaySubmit(function)
	})})
}

// reflectionStream adds the descriptors of workers to the responses of gRPC's reflection.
type reflectionStream struct {
	reflectionpb.ServerReflection_ServerReflectionInfoServer
	view *descriptors.View
}

// maxReflectionRequest is the size of the largest request, in bytes. Each response repeats its
// request, and the time to look for a symbol grows with the square of its length.
const maxReflectionRequest = 4096

func (s reflectionStream) Recv() (*reflectionpb.ServerReflectionRequest, error) {
	req, err := s.ServerReflection_ServerReflectionInfoServer.Recv()
	if size := proto.Size(req); size > maxReflectionRequest {
		return nil, api.InvalidBody("body", fmt.Sprintf("has %d bytes; at most %d are allowed", size, maxReflectionRequest))
	}
	return req, err
}

func (s reflectionStream) Send(resp *reflectionpb.ServerReflectionResponse) error {
	if list := resp.GetListServicesResponse(); list != nil {
		for _, name := range s.view.Services() {
			list.Service = append(list.Service, &reflectionpb.ServiceResponse{Name: name})
		}
		slices.SortFunc(list.Service, func(a, b *reflectionpb.ServiceResponse) int { return strings.Compare(a.Name, b.Name) })
	}
	if resp.GetErrorResponse() != nil { // so a worker never replaces what the balancer defines
		s.complete(resp)
	}
	return s.ServerReflection_ServerReflectionInfoServer.Send(resp)
}

// complete replaces an error if the descriptors of workers answer the request.
func (s reflectionStream) complete(resp *reflectionpb.ServerReflectionResponse) {
	var files [][]byte
	switch req := resp.GetOriginalRequest().GetMessageRequest().(type) {
	case *reflectionpb.ServerReflectionRequest_FileByFilename:
		files = s.view.File(req.FileByFilename)
	case *reflectionpb.ServerReflectionRequest_FileContainingSymbol:
		files = s.view.Symbol(req.FileContainingSymbol)
	}
	if files != nil {
		resp.MessageResponse = &reflectionpb.ServerReflectionResponse_FileDescriptorResponse{
			FileDescriptorResponse: &reflectionpb.FileDescriptorResponse{FileDescriptorProto: files},
		}
	}
}
