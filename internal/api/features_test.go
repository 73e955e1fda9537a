package api_test

import (
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/wire/feature"
)

func TestFeatures_OlderBalancerOnTheStore_LimitsWhatIsAnnouncedAndStored(t *testing.T) {
	d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for shared, want := range map[feature.Set]codes.Code{feature.All: codes.OK, feature.Unannounced: codes.Unimplemented} {
		s := api.New(d, api.Options{Features: func() feature.Set { return shared }})
		if info, err := s.GetServerInfo(t.Context(), &pb.GetServerInfoRequest{}); err != nil || !slices.Equal(info.GetFeatures(), shared.Names()) {
			t.Errorf("it announces %v, %v; want %v", info.GetFeatures(), err, shared.Names())
		}
		for cron, want := range map[string]codes.Code{"0 0 L * *": want, "CRON_TZ=utc 0 0 1 * *": codes.OK} {
			schedule := &pb.Schedule{ScheduleId: "s", Cron: []string{cron}, Task: &pb.EnqueueTask{Function: "f"}}
			if _, err := s.PutSchedule(t.Context(), &pb.PutScheduleRequest{Schedule: schedule}); status.Code(err) != want {
				t.Errorf("%s with %v: %v; want %v", cron, shared.Names(), err, want)
			}
		}
	}
}
