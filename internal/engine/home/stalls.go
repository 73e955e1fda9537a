package home

import (
	"maps"
	"slices"
	"sync"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

// silenceKept is for how long a home counts as silent after a request that it has not answered.
const silenceKept = time.Minute

// silentHomes holds the node journals whose holders have not answered their last request.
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

// reportStalls reports the homes that accept no tasks.
func (r *Router) reportStalls() {
	var all []problem.Fact
	homes := r.Homes()
	for _, function := range slices.Sorted(maps.Keys(homes)) {
		if state, holder := r.stall(homes[function]); state != "" {
			details := problem.Details("state", state, "balancer", holder)
			all = append(all, problem.Fact{Function: function, Delay: r.opt.BeatInterval, Details: details})
		}
	}
	r.Problems().Set(problem.Home, all...)
}

// stall returns why a home accepts no tasks, as the row of problem.Home names that, or "".
func (r *Router) stall(h dispatch.Home) (state, holder string) {
	j := r.box.Journal(h.Journal)
	switch {
	case h.Here, j.AwaitsRestart():
		return "", ""
	case j.Holder == "":
		return "unheld", ""
	case j.Mine:
		return "loading", ""
	case slices.Contains(r.beat.Load().Unrenewed, j.ID):
		return "unrenewed", j.HolderName
	case r.silent.has(j.ID, j.Holder):
		return "silent", j.HolderName
	}
	return "", ""
}
