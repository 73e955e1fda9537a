package dashboard

import (
	"testing"

	"reparto/client/admin"
)

func TestWorkerState_StuckSlots_AreCounted(t *testing.T) {
	for want, w := range map[string]admin.Worker{"ready": {}, "stuck(3)": {StuckSlots: 3}, "draining": {StuckSlots: 3, Draining: true}} {
		if got := WorkerState(w); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
