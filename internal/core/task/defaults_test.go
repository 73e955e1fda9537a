package task

import (
	"testing"
	"time"
)

func TestApplyToCallback_FunctionHasARetention_ItAlsoHoldsForFailures(t *testing.T) {
	for retention, isDefault := range map[time.Duration]bool{0: true, time.Hour: false} {
		callback := Task{Durable: &Durable{Retention: 24 * time.Hour, DefaultRetention: true}}
		FunctionDefaults{Retention: retention}.ApplyToCallback(&callback)
		if callback.Durable.DefaultRetention != isDefault {
			t.Errorf("with a retention of %v: %+v", retention, callback.Durable)
		}
	}
}
