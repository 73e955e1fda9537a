package worker_test

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"reparto/worker"
)

func TestServices_OnlyAUnaryInterceptor_OffersNoStreamingMethod(t *testing.T) {
	var s worker.Services
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "shop.Cart", Streams: []grpc.StreamDesc{{StreamName: "Watch", ServerStreams: true}}}, nil)
	want := func(offered bool, when string) {
		t.Helper()
		isOmitted := slices.Contains(s.Unsupported(), "/shop.Cart/Watch")
		if hasRoute := s.Handlers()["/shop.Cart/"] != nil; hasRoute != offered || isOmitted == offered {
			t.Errorf("%s: it has a route: %t; the method is unsupported: %t", when, hasRoute, isOmitted)
		}
	}

	want(true, "without interceptors")
	s.UnaryInterceptor(func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
		return nil, context.Canceled
	})
	want(false, "with a unary one")
	s.StreamInterceptor()
	want(true, "after the choice")
}
