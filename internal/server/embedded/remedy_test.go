//go:build unix

package embedded_test

import (
	"strings"
	"testing"
	"time"

	"reparto"
	"reparto/client"
	"reparto/worker/typed"
)

func TestRefusals_InAnApplication_NameNoFlag(t *testing.T) {
	c := start(t, reparto.Options{Store: "memory:"}).Client()
	_, ofClient := c.Enqueue(t.Context(), client.DurableTask{Function: "f", Payload: make([]byte, 5<<20)})
	hourly := typed.Schedule{Every: time.Hour}
	ofBalancer := typed.DefineJob[string]("f").Schedule(t.Context(), c, strings.Repeat("x", 2<<20), hourly)
	for _, err := range []error{ofClient, ofBalancer} {
		if err == nil || strings.Contains(err.Error(), "--") {
			t.Errorf("got %v; want a refusal without a flag", err)
		}
	}
}
