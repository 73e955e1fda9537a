package api_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

func TestGetPool_InvalidRequest_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	for _, function := range []string{"", "not a name", strings.Repeat("f", 129)} {
		_, err := h.admin.GetPool(h.ctx, &pb.GetPoolRequest{Function: function})
		wants(t, err, refused{code: codes.InvalidArgument, reason: "FUNCTION", field: "function"})
	}
	for _, size := range []int32{-1, 1001} {
		_, err := h.admin.GetPool(h.ctx, &pb.GetPoolRequest{Function: "f", PageSize: size, Cluster: true})
		wants(t, err, refused{code: codes.InvalidArgument, reason: "PAGE_SIZE", field: "page_size"})
	}
}

func TestGetPool_UnknownFunction_IsEmptyAndStaysUnknown(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	pool, err := h.admin.GetPool(h.ctx, &pb.GetPoolRequest{Function: "unknown", PageSize: 1000, Cluster: true})
	if err != nil || pool.String() != "" {
		t.Errorf("the pool is %v, %v", pool, err)
	}
	listed, err := h.admin.ListFunctions(h.ctx, &pb.ListFunctionsRequest{})
	if err != nil || len(listed.GetFunctions()) > 0 {
		t.Errorf("the functions are %v, %v", listed, err)
	}
}
