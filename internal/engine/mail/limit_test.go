package mail

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnswerLimit_Pause_DelaysTheEndUpToTheExtraTime(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct{ pause, want time.Duration }{
		"it ended before the call": {-s, 5 * s},
		"it ends during the call":  {12 * s, 17 * s},
		"it goes on":               {time.Hour, 35 * s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limit, began := &AnswerLimit{Usual: 5 * s, Extra: 30 * s}, time.Now()
				ctx, cancel := limit.Begin(t.Context())
				defer cancel()
				limit.PauseUntil(began.Add(c.pause))
				<-ctx.Done()
				took, cause := time.Since(began), context.Cause(ctx)
				if took != c.want || !errors.Is(cause, context.DeadlineExceeded) {
					t.Errorf("the limit has ended after %v with %v, want %v", took, cause, c.want)
				}
			})
		})
	}
}
