package server

import (
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestHealth_BeatsFail_StoreIsReportedUntilTheyWork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	w := watch(t, Options{Store: url, Cluster: Cluster{Node: "a", Lease: 3 * time.Second}})
	db, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	for _, step := range []struct {
		sql     string
		healthy bool
	}{
		{"ALTER TABLE reparto.journal ADD CONSTRAINT no_beats CHECK (beat < 0) NOT VALID", false},
		{"ALTER TABLE reparto.journal DROP CONSTRAINT no_beats", true},
	} {
		if _, err := db.Exec(t.Context(), step.sql); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "all reports of health follow "+step.sql, func() bool {
			code, _, _ := w.get("/readyz", "")
			health, _ := healthpb.NewHealthClient(w.conn).Check(t.Context(), &healthpb.HealthCheckRequest{Service: "reparto.v1.TaskService/Enqueue"})
			info, err := pb.NewAdminServiceClient(w.conn).GetServerInfo(t.Context(), &pb.GetServerInfoRequest{})
			return err == nil && (code == http.StatusOK) == step.healthy && (info.StoreError == "") == step.healthy &&
				(health.GetStatus() == healthpb.HealthCheckResponse_SERVING) == step.healthy
		})
	}
}
