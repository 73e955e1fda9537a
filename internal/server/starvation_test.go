package server

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/test/testkit"
)

func TestStarvation_OnlyLateBesideManyHandlers_WarnsOnce(t *testing.T) {
	for _, c := range []struct {
		handlers, warnings int
		delay              time.Duration
	}{
		{handlers: 512, delay: time.Second, warnings: 1},
		{handlers: 512, delay: time.Millisecond},
		{handlers: 16, delay: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var log testkit.Output
			starvation{
				log:      log.Logger(slog.LevelWarn),
				handlers: func() int { return c.handlers },
				yield:    func() { time.Sleep(c.delay) },
			}.watch(ctx)
			if strings.Count(log.String(), "Slots") != c.warnings {
				t.Errorf("%+v: the log is %q", c, &log)
			}
		})
	}
}
