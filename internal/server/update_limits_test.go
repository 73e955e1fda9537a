package server

import (
	"reflect"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestLimitsUpdate_Fields_AreThoseOfFunctionLimits(t *testing.T) {
	for field := range reflect.TypeFor[admin.FunctionLimits]().Fields() {
		if _, has := reflect.TypeFor[admin.LimitsUpdate]().FieldByName(field.Name); !has && field.Name != "Replace" {
			t.Errorf("admin.LimitsUpdate lacks %s", field.Name)
		}
	}
}

func TestSetFunctionLimits_UnnamedLimit_StaysUnlessTheValueReplacesAll(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		limits, rate := admin.New(b.Client), admin.Rate{Count: 50, Per: time.Second}
		b.setLimits(admin.FunctionLimits{KeyOrder: admin.StrictOrder})
		err := limits.SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{Rate: rate})
		_ = wantReason(t, err, codes.FailedPrecondition, "LIMITS_NOT_NAMED")

		both := admin.FunctionLimits{KeyOrder: admin.StrictOrder, Rate: rate}
		if err := limits.SetFunctionLimits(t.Context(), "f", both); err != nil || !b.hasLimits(both) {
			t.Fatalf("limits that name the order: %v", err)
		}
		read, _, _ := limits.FunctionLimits(t.Context(), "f")
		read.KeyOrder = admin.AnyOrder
		if err := limits.SetFunctionLimits(t.Context(), "f", read); err != nil || !b.hasLimits(read) {
			t.Fatalf("limits that were read: %v", err)
		}
		update := admin.LimitsUpdate{Rate: &admin.Rate{}, MaxRunning: new(2)}
		err = limits.UpdateFunctionLimits(t.Context(), "f", update)
		if err != nil || !b.hasLimits(admin.FunctionLimits{MaxRunning: 2}) {
			t.Fatalf("an update that removes the rate: %v", err)
		}
	})
}

func TestUpdateFunctionLimits_AtOnceOnSharedPostgres_KeepsEveryChange(t *testing.T) {
	t.Parallel()
	o := Options{Store: servers.SharedPostgres(t).Database(t)}
	o.Dispatch.StoreLimit, o.Cluster.Lease = time.Minute, time.Minute // a busy machine can stall the database
	balancers := []*linked{namedBalancer(t, "a", o), namedBalancer(t, "b", o)}
	for round := 1; round <= 10; round++ {
		balancers[0].setLimits(admin.FunctionLimits{})
		wait := time.Duration(round) * time.Second
		var updating sync.WaitGroup
		for i, update := range []admin.LimitsUpdate{
			{MaxRunning: &round}, {DefaultMaxAttempts: &round}, {MaxWait: &wait}, {KeyMaxRunning: &round},
		} {
			updating.Go(func() {
				if err := admin.New(balancers[i%2].Client).UpdateFunctionLimits(t.Context(), "f", update); err != nil {
					t.Error(err)
				}
			})
		}
		updating.Wait()
		want := admin.FunctionLimits{MaxRunning: round, DefaultMaxAttempts: round, MaxWait: wait, KeyMaxRunning: round}
		testkit.Eventually(t, "both balancers have all four limits", func() bool {
			return balancers[0].hasLimits(want) && balancers[1].hasLimits(want)
		})
	}
}
