package httpport

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
)

// TestFront_GeneratedClients_ActForTheirCaller makes calls within the process by two
// callers with different rights, and by one that shows only a cookie.
func TestFront_GeneratedClients_ActForTheirCaller(t *testing.T) {
	file := filepath.Join(t.TempDir(), "auth.yaml")
	client, clientHash := auth.NewToken()
	admin, adminHash := auth.NewToken()
	if err := os.WriteFile(file, []byte("principals:\n- {name: app, tokens: ["+clientHash+"], submit: [sum]}\n- {name: ops, tokens: ["+adminHash+"], administer: true}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	directory, err := auth.Open(file, auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := newBalancer(t, api.Options{Directory: directory, Version: "v1"})
	as := func(header, value string) Caller {
		return Caller{Remote: "192.0.2.1:50000", Header: http.Header{header: {value}}}
	}
	got, err := pb.NewTaskServiceClient(b.front.As(as("Authorization", "Bearer "+client))).Submit(t.Context(), &pb.SubmitRequest{
		Function: "sum", OptionalText: &pb.SubmitRequest_Text{Text: "1,2,3"},
	})
	if err != nil || got.GetText() != "6" {
		t.Errorf("sum of 1,2,3: %v, %v", got, err)
	}
	for _, c := range []struct {
		caller Caller
		want   codes.Code
	}{
		{as("Authorization", "Bearer "+admin), codes.OK},
		{as("Authorization", "Bearer "+client), codes.PermissionDenied},
		{as("Cookie", "token="+admin), codes.Unauthenticated},
	} {
		workers, err := pb.NewAdminServiceClient(b.front.As(c.caller)).ListWorkers(t.Context(), &pb.ListWorkersRequest{})
		if status.Code(err) != c.want || err == nil && len(workers.GetWorkers()) != 1 {
			t.Errorf("ListWorkers with %v: %v, %v; want %v", c.caller.Header, workers, err, c.want)
		}
	}
}
