package server

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/remedy"
)

func TestStranded_AQuarterOfAnHour_WarnsOnlyOfLastingWaitsThatALinkWouldEnd(t *testing.T) {
	for name, c := range map[string]struct {
		here      dispatch.FunctionInfo
		lasts     time.Duration // how long in each minute the function's status at this balancer equals `here`
		elsewhere int           // the number of workers at other balancers
		warnings  int
	}{
		"stranded":           {dispatch.FunctionInfo{Queued: 1}, time.Minute, 1, 2},
		"replacements":       {dispatch.FunctionInfo{Queued: 1}, 32 * time.Second, 1, 0},
		"no worker anywhere": {dispatch.FunctionInfo{Queued: 1}, time.Minute, 0, 0},
		"busy worker":        {dispatch.FunctionInfo{Queued: 1, Workers: 1}, time.Minute, 1, 0},
		"paused":             {dispatch.FunctionInfo{Queued: 1, Paused: true}, time.Minute, 1, 0},
		"not due":            {dispatch.FunctionInfo{Scheduled: 1}, time.Minute, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log testkit.Output
			began := time.Now()
			c.here.Name = "f"
			v := stranded{log: log.Logger(slog.LevelWarn), interval: 5 * time.Second}
			v.here = func(string) []dispatch.FunctionInfo {
				if time.Since(began)%time.Minute >= c.lasts {
					return nil
				}
				return []dispatch.FunctionInfo{c.here}
			}
			v.everywhere = func(after string) []dispatch.FunctionInfo {
				if after == "" {
					return append(make([]dispatch.FunctionInfo, functionsPage-1), dispatch.FunctionInfo{Name: "e", Workers: 1})
				}
				return []dispatch.FunctionInfo{{Name: "f", Workers: c.here.Workers + c.elsewhere}}
			}
			go v.watch(t.Context())
			time.Sleep(15 * time.Minute)
			if strings.Count(log.String(), remedy.ReachWorkers) != c.warnings {
				t.Errorf("%s: want %d warnings in:\n%s", name, c.warnings, &log)
			}
		})
	}
}
