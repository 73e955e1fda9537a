package cluster

import (
	"context"
)

// dependencyHolders implements waits.Peers: the holders of dependencies report their outcomes like
// those that a client waits for.
type dependencyHolders struct{ c *Cluster }

func (h dependencyHolders) Holders() map[uint32]string {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	holders := make(map[uint32]string, len(h.c.journals))
	for _, j := range h.c.journals {
		if !j.Mine {
			holders[j.ID] = j.Holder
		}
	}
	return holders
}

func (h dependencyHolders) Ask(ctx context.Context, ids map[uint32][]string) {
	h.c.askHolders(ctx, nil, func([]string, map[uint32]string) map[uint32][]string { return ids })
}
