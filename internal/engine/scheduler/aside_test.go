package scheduler

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// silentHome holds up the tasks of the function away.
type silentHome struct {
	*dispatch.Dispatcher
	answers <-chan struct{}
}

func (h silentHome) Enqueue(ctx context.Context, batch []dispatch.Enqueuing) {
	if batch[0].Task.Function == "away" {
		<-h.answers
	}
	h.Dispatcher.Enqueue(ctx, batch)
}

func TestRun_HomeDoesNotAnswer_OtherSchedulesTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := must(dispatch.Open(dispatch.Options{Store: memory.New()}))
		defer d.Close()
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := New(silentHome{d, ctx.Done()}, makeTask, Options{})
		running.Go(func() { s.Run(ctx) })
		for i := range maxSteps {
			must(s.Put(ctx, complete(schedule.Definition{ID: fmt.Sprint(i), Function: "away", Timing: schedule.Timing{Every: time.Second}}), PutOptions{}))
		}
		must(s.Put(ctx, complete(schedule.Definition{Timing: schedule.Timing{Every: 3 * time.Second}}), PutOptions{}))
		time.Sleep(4 * time.Second)
		if tasks, _ := d.Presence("f"); tasks != 1 {
			t.Errorf("the other schedule has %d tasks", tasks)
		}
	})
}
