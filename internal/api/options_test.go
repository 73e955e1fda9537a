package api

import (
	"testing"

	"reparto/internal/engine/dispatch"
)

func TestOptions_NoMaxMessage_FollowsThePayloadLimit(t *testing.T) {
	for payload, want := range map[int]int{1: 16 << 20, 8 << 20: 32 << 20} {
		if got := (Options{}).withDefaults(dispatch.Limits{MaxPayload: payload}).MaxMessage; got != want {
			t.Errorf("payloads of %d bytes: messages of %d, want %d", payload, got, want)
		}
	}
}
