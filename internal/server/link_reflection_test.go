package server

import (
	"testing"

	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func TestLink_ServiceOfAWorkerAtAPeer_IsReflectedWhileItIsThere(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.linked("a", Options{}), at.linked("b", Options{})
		descriptors, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{{
			Name: new("shop.proto"), Package: new("shop"), Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("Cart")}},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		worker, _ := testkit.Register(t.Context(), t, b.conn, &pb.Register{Slots: 1, Functions: []string{"/shop.Cart/Add"}, Descriptors: descriptors})
		reflection, err := reflectionpb.NewServerReflectionClient(a.conn).ServerReflectionInfo(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		described := func() bool {
			_ = reflection.Send(&reflectionpb.ServerReflectionRequest{ // Recv returns the error
				MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: "shop.Cart"},
			})
			resp, err := reflection.Recv()
			if err != nil {
				t.Fatal(err)
			}
			return len(resp.GetFileDescriptorResponse().GetFileDescriptorProto()) == 1
		}
		testkit.Eventually(t, "a describes the service", described)
		if err := worker.CloseSend(); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "a has forgotten the service", func() bool { return !described() })
	})
}
