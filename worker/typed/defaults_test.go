package typed_test

import (
	"testing"
	"time"

	"reparto/client"
	"reparto/worker/typed"
)

func TestTask_Defaults_FillOnlyWhatIsUnset(t *testing.T) {
	d := typed.Defaults{MaxAttempts: 5, Priority: 4, AttemptTimeout: time.Minute, Backoff: client.Backoff{Initial: time.Second}}
	got, err := typed.Define[int, int]("f").With(d).Task(1, client.DurableTask{Priority: 1})
	if err != nil || got.MaxAttempts != 5 || got.Priority != 1 || got.AttemptTimeout != time.Minute || got.Backoff != d.Backoff {
		t.Errorf("got %+v, %v", got, err)
	}
}
