package e2e

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestPrometheus_TroubledPools_AlertsFire(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	m := watch(t, []string{"--store", "memory:"}, nil)
	succeed := func(context.Context, worker.Task) ([]byte, error) { return nil, nil }
	fail := func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("the disk is full") }
	for id, handlers := range map[string]worker.Handlers{
		"healthy": {"mixed": succeed, "broken": fail},
		"sick":    {"mixed": fail},
	} {
		testkit.Background(t, func(ctx context.Context) error {
			return worker.Run(ctx, m.conn, handlers, worker.Options{ID: id})
		})
	}
	calls := func(function string) func() {
		return func() {
			for range 10 {
				<-submit(t.Context(), m.conn, function, "") // the alerts show the outcomes
			}
		}
	}
	m.fires("RepartoWorkerFailing", `worker_id="sick",function="mixed"`, calls("mixed"))
	m.fires("RepartoFunctionFailing", `function="broken"`, calls("broken"))

	limits := &pb.SetFunctionLimitsRequest{
		Function: "unserved", Limits: &pb.FunctionLimits{MaxWait: durationpb.New(50 * time.Millisecond)},
	}
	if _, err := pb.NewAdminServiceClient(m.conn).SetFunctionLimits(t.Context(), limits); err != nil {
		t.Fatal(err)
	}
	m.fires("RepartoCallsUnserved", `function="unserved"`, calls("unserved"))
	if found := m.query(`ALERTS{worker_id="healthy"}`); len(found) > 0 {
		t.Errorf("the healthy worker has the alerts %v", found)
	}
}
