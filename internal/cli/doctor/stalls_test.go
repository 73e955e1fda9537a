package doctor

import (
	"testing"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/stall"
)

func TestStalls_BalancerReportsOne_Warns(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	b.d.Stalls().Set(stall.Backlog, stall.Stall{Problem: "the disk is gone", Remedy: "repair it"})
	b.examine(t, Options{Largest: -1}).want(t, "stalled", Warn, "the disk is gone")
}
