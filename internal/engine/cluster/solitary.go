package cluster

import (
	"slices"
	"sync"

	"reparto/internal/core/task"
)

// company records which other balancers this one has seen. It has its own lock, because the dispatcher calls Solitary
// while it holds the dispatcher's lock.
type company struct {
	mu        sync.Mutex
	connected bool     // another balancer has had a session at the store
	journals  []uint32 // the journals that other balancers hold or have reserved
}

func (m *company) see(all []task.JournalInfo) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.journals = m.journals[:0]
	for _, j := range all {
		if j.AwaitsRestart() || !j.Mine && j.Holder != "" {
			m.connected = m.connected || j.Connected
			m.journals = append(m.journals, j.ID)
		}
	}
}

func (m *company) adopted(journal uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.journals = slices.DeleteFunc(m.journals, func(id uint32) bool { return id == journal })
}

// Solitary reports whether no other balancer has been connected since FindRunning, and this one has adopted the
// journals of all that have died.
func (c *Cluster) Solitary() bool {
	m := &c.company
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.connected && len(m.journals) == 0
}
