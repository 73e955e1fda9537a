package grpcservices

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// health returns the status of a service, or the code of the error.
func (b *balancer) health(service string) string {
	resp, err := healthpb.NewHealthClient(b.conn).Check(b.ctx, &healthpb.HealthCheckRequest{Service: service})
	if err != nil {
		return status.Code(err).String()
	}
	return resp.Status.String()
}

func TestHealth_OfAService_FollowsItsWorkers(t *testing.T) {
	b := start(t, server.Options{})
	watch, err := healthpb.NewHealthClient(b.conn).Watch(b.ctx, &healthpb.HealthCheckRequest{Service: "test.A"})
	b.wantError(err, codes.OK, "")
	want := func(watched, checked string) {
		t.Helper()
		resp, err := watch.Recv()
		b.want(reply{resp.GetStatus().String() + b.health("test.A"), err}, watched+checked)
	}
	want("SERVICE_UNKNOWN", "NotFound")
	first, second := b.serve(echo), b.serve(echo)
	first()
	b.await(1, 0)
	want("SERVING", "SERVING")
	second()
	want("NOT_SERVING", "NOT_SERVING")
}

// reflect asks a version of reflection whether it lists a service, and for the service's file.
func (b *balancer) reflect(ctx context.Context, version, service string) (listed bool, path string) {
	b.Helper()
	s, err := b.conn.NewStream(ctx, &streams[0], "/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo")
	b.wantError(err, codes.OK, "")
	s.SendMsg(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}})
	s.SendMsg(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service}})
	s.CloseSend()
	var list, files reflectionpb.ServerReflectionResponse
	b.wantError(s.RecvMsg(&list), codes.OK, "")
	b.wantError(s.RecvMsg(&files), codes.OK, "")
	var file descriptorpb.FileDescriptorProto
	if all := files.GetFileDescriptorResponse().GetFileDescriptorProto(); len(all) > 0 {
		b.wantError(proto.Unmarshal(all[0], &file), codes.OK, "")
	}
	return slices.ContainsFunc(list.GetListServicesResponse().GetService(), func(s *reflectionpb.ServiceResponse) bool { return s.Name == service }), file.GetName()
}

func setOf(files ...*descriptorpb.FileDescriptorProto) []byte {
	encoded, _ := proto.Marshal(&descriptorpb.FileDescriptorSet{File: files})
	return encoded
}

func TestReflection_OfWorkers_FollowsRightsAndSessions(t *testing.T) {
	b := start(t, server.Options{})
	b.serve(echo)
	shop, _ := testkit.Register(b.ctx, t, b.conn, &pb.Register{Slots: 1, Functions: []string{"/shop.A/Do"}, Descriptors: setOf(fileOf("shop.proto", "shop"))})
	// This worker also describes services that it may not offer.
	own, forged := fileOf("other.proto", "other"), fileOf("forged-own.proto", "reparto.v1")
	own.Dependency, forged.Service[0].Name = []string{"forged.proto", "forged-own.proto"}, new("TaskService")
	testkit.Register(b.as("other"), t, b.conn, &pb.Register{Slots: 1, Functions: []string{"/other.A/Do"}, Descriptors: setOf(own, forged, fileOf("forged.proto", "shop"))})
	for _, version := range []string{"v1", "v1alpha"} {
		for _, c := range [][3]string{
			{"shop", "test.A", "test.proto"}, {"shop", "shop.A", "shop.proto"}, {"root", "shop.A", "shop.proto"}, {"root", "other.A", "other.proto"},
			{"other", "shop.A", ""}, {"shop", "other.A", ""}, {"root", "reparto.v1.TaskService", "reparto/v1/task.proto"},
		} {
			if listed, path := b.reflect(b.as(c[0]), version, c[1]); path != c[2] || listed != (path != "") {
				t.Errorf("%s, %q: listed %v, in %q", version, c, listed, path)
			}
		}
	}
	shop.CloseSend()
	b.await(2, 0)
	if listed, path := b.reflect(b.as("shop"), "v1", "shop.A"); listed || path != "" {
		t.Errorf("after its worker has left: listed %v, in %q", listed, path)
	}
}
