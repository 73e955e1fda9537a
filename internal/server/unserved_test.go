package server

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

func TestUnserved_AQuarterOfAnHour_WarnsOnlyOfLastingWaits(t *testing.T) {
	for name, c := range map[string]struct {
		here      dispatch.FunctionInfo
		functions int
		lasts     time.Duration // how long in each minute the functions' status at this balancer equals `here`
		linked    map[string]int
		warnings  int
	}{
		"renamed":        {dispatch.FunctionInfo{Queued: 1e6}, 1, time.Minute, nil, 2},
		"many functions": {dispatch.FunctionInfo{Queued: 1}, 500, time.Minute, nil, 87},
		"deploys":        {dispatch.FunctionInfo{Queued: 1}, 1, 25 * time.Second, nil, 0},
		"busy worker":    {dispatch.FunctionInfo{Queued: 1, Workers: 1}, 1, time.Minute, nil, 0},
		"busy peer":      {dispatch.FunctionInfo{Queued: 1}, 1, time.Minute, map[string]int{"f0": 0}, 0},
		"paused":         {dispatch.FunctionInfo{Queued: 1, Paused: true}, 1, time.Minute, nil, 0},
		"not due":        {dispatch.FunctionInfo{Scheduled: 1}, 1, time.Minute, nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log testkit.Output
			began := time.Now()
			v := unserved{log: log.Logger(slog.LevelWarn), linked: func() map[string]int { return c.linked }}
			v.example = func(_ context.Context, function string) string { return "of-" + function }
			v.here = func(string) (all []dispatch.FunctionInfo) {
				for i := 0; i < c.functions && time.Since(began)%time.Minute < c.lasts; i++ {
					c.here.Name = fmt.Sprint("f", i)
					all = append(all, c.here)
				}
				return all
			}
			go v.watch(t.Context())
			time.Sleep(15*time.Minute + time.Second)
			lines := strings.Count(log.String(), "NO_WORKER")
			takeTurns := c.functions == 1 || strings.Count(log.String(), "task_id=of-f0 ") == 1
			if lines != c.warnings || !takeTurns {
				t.Errorf("%s: got %d warnings, want %d:\n%.1000s", name, lines, c.warnings, &log)
			}
		})
	}
}

func TestUnserved_TaskIsTooLargeForAllWorkers_WarnsEveryTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testkit.Output
		v := unserved{log: log.Logger(slog.LevelWarn), linked: func() map[string]int { return map[string]int{"f": 1} }}
		v.here = func(string) []dispatch.FunctionInfo {
			oversized := task.Oversized{TaskID: "t", Bytes: 20, Most: 3}
			return []dispatch.FunctionInfo{{Name: "f", Queued: 1, Workers: 2, Oversized: oversized}}
		}
		go v.watch(t.Context())
		time.Sleep(15 * time.Minute)
		const want = `payload of its size" function=f task_id=t bytes=20 limit=3 do="start a worker that accepts more (reparto-worker --max-payload`
		if strings.Count(log.String(), want) != 2 {
			t.Errorf("want two lines with %s in\n%s", want, &log)
		}
	})
}
