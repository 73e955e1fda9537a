package cluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/store/memory"
)

const smallMemory = 1 << 20

func startSmall(t *testing.T, s *memory.Store) *balancer {
	t.Helper()
	var o dispatch.Options
	o.Balance.MaxMemory = smallMemory
	return startBalancerWith(t, s, Options{}, o)
}

// pin enqueues tasks with a dependency until they take a part of the balancer's memory.
func (b *balancer) pin(t *testing.T, name string, part float64) (tasks int) {
	t.Helper()
	b.enqueue(t, name)
	for tasks = 1; float64(b.Info().Room.Pinned) < part*smallMemory; tasks++ {
		batch := []dispatch.Enqueuing{{Task: durable(fmt.Sprint(name, tasks))}}
		batch[0].Task.SetAfter(task.After{IDs: []string{name}, Count: 1, Open: 1})
		b.Enqueue(t.Context(), batch)
		if batch[0].Err != nil {
			t.Fatal(batch[0].Err)
		}
	}
	return tasks
}

func (b *balancer) tasks() int { return b.Info().Queued + b.Info().Scheduled }

func TestAdoption_PinnedTasksDoNotFit_JournalWaitsForTheNextBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		a, b := startSmall(t, s), startSmall(t, s.Share())
		lost, own := a.pin(t, "a", 0.7), b.pin(t, "b", 0.7)
		time.Sleep(5 * time.Second)
		missing := b.c.Load(t.Context(), "", 0).MissingForAdoption
		if len(missing) != 2 || missing["balancer-1"] < smallMemory/3 || missing["balancer-1"] > smallMemory/2 {
			t.Errorf("beforehand, this is missing: %v", missing)
		}

		a.kill()
		time.Sleep(time.Minute)
		x, err := b.ExplainTask(t.Context(), "a1")
		if err != nil || len(x.Stalls) != 1 || x.Stalls[0].Kind != problem.Memory || !strings.Contains(x.Stalls[0].Problem, "lacks 1 MiB") {
			t.Fatalf("got %+v, %v; want a stall for memory", x, err)
		}
		if b.tasks() != own {
			t.Errorf("the balancer has %d tasks, want its own %d", b.tasks(), own)
		}

		next := startSmall(t, s.Share())
		time.Sleep(time.Minute)
		if next.tasks() != lost || len(b.Info().Stalls) > 0 {
			t.Errorf("the next balancer has %d of %d tasks; the stalls are %+v", next.tasks(), lost, b.Info().Stalls)
		}
	})
}

func TestAdoption_ManyTasksThatCanBecomeCold_NeedNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		a, b := startSmall(t, s), startSmall(t, s.Share())
		const plain = 700
		for i := range plain {
			a.enqueue(t, fmt.Sprint("t", i))
		}
		own := b.pin(t, "b", 0.7)
		time.Sleep(5 * time.Second)
		if missing := b.c.Load(t.Context(), "", 0).MissingForAdoption; len(missing) > 0 {
			t.Errorf("beforehand, this is missing: %v", missing)
		}
		a.kill()
		time.Sleep(time.Minute)
		if b.tasks() != own+plain || len(b.Info().Stalls) > 0 {
			t.Errorf("the balancer has %d of %d tasks; the stalls are %+v", b.tasks(), own+plain, b.Info().Stalls)
		}
	})
}
