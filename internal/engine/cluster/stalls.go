package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/stall"
)

// silenceKept is for how long a home counts as silent after a request that it has not answered.
const silenceKept = time.Minute

// silentHomes holds the journals whose holders have not answered their last request.
type silentHomes struct {
	mu      sync.Mutex
	entries map[uint32]silence
}

type silence struct {
	holder string
	at     time.Time
}

// note records whether the holder of a journal has answered.
func (s *silentHomes) note(journal uint32, holder string, answered bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.entries, func(id uint32, e silence) bool { return id == journal || time.Since(e.at) > silenceKept })
	if answered {
		return
	}
	if s.entries == nil {
		s.entries = map[uint32]silence{}
	}
	s.entries[journal] = silence{holder, time.Now()}
}

func (s *silentHomes) has(journal uint32, holder string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, known := s.entries[journal]
	return known && e.holder == holder && time.Since(e.at) <= silenceKept
}

// reviewHomes reports the homes that accept no tasks. Call it after each beat.
func (c *Cluster) reviewHomes() {
	var all []stall.Stall
	homes := c.local.Homes()
	for _, function := range slices.Sorted(maps.Keys(homes)) {
		if problem, remedy := c.homeProblem(homes[function]); problem != "" {
			all = append(all, stall.Stall{
				Function: function, Problem: "the home of function " + function + " " + problem, Remedy: remedy, Patience: c.rule.interval(),
			})
		}
	}
	c.local.Stalls().Set(stall.Home, all...)
}

// homeProblem returns why a home accepts no tasks, or "".
func (c *Cluster) homeProblem(h dispatch.Home) (problem, remedy string) {
	j := c.holder(h.Journal)
	c.mu.Lock()
	unrenewed := time.Since(c.rule.beats[j.ID].seen) > c.rule.liveTimeout()
	c.mu.Unlock()
	switch {
	case h.Here:
		return "", ""
	case j.Holder == "":
		return "is held by no balancer", "see the log; a balancer takes it unless it is stopping or can't write to the store"
	case j.Mine:
		return "is still being loaded", "wait for the adoption"
	case unrenewed:
		return fmt.Sprintf("is at balancer %s, which does not renew it", j.HolderName), "restart that balancer, or wait until another one adopts its tasks after --lease"
	case c.silent.has(j.ID, j.Holder):
		return fmt.Sprintf("is at balancer %s, which has not answered", j.HolderName), "see the log of that balancer"
	}
	return "", ""
}

// reportAdoptions reports the journals that can't be loaded, with their errors.
func (c *Cluster) reportAdoptions(failed map[uint32]error) {
	var all []stall.Stall
	for _, id := range slices.Sorted(maps.Keys(failed)) {
		s := stall.Stall{
			Problem: fmt.Sprintf("the tasks of journal %d can't be adopted: %v", id, failed[id]), Remedy: "repair the store; the balancer tries again by itself",
		}
		if _, shared := errors.AsType[*dispatch.SharedIDError](failed[id]); shared {
			s.Remedy = "wait for the submitted tasks, or end their calls"
		}
		all = append(all, s)
	}
	c.local.Stalls().Set(stall.Adoption, all...)
}
