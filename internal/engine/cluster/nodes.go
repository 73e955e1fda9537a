package cluster

import (
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Nodes returns the balancers that hold journals, as of the last beat. Journals that no
// balancer holds are in entries without a name: one for the reserved ones, and one for the others.
func (c *Cluster) Nodes() []dispatch.NodeInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	var nodes []dispatch.NodeInfo
	type group struct {
		holder   string
		reserved bool
	}
	places := map[group]int{}
	for _, j := range c.journals {
		g := group{j.Holder, j.AwaitsRestart()}
		i, known := places[g]
		if !known {
			i = len(nodes)
			places[g] = i
			node := dispatch.NodeInfo{LastBeat: -1, Reserved: g.reserved}
			if j.Holder != "" { // else the name is that of the last one
				node = dispatch.NodeInfo{Name: j.HolderName, Address: j.Address, Build: j.Build, Self: j.Mine, Connected: j.Connected, LastBeat: -1}
			}
			nodes = append(nodes, node)
		}
		n := &nodes[i]
		n.Journals = append(n.Journals, j.Journal)
		n.Tasks += max(j.Tasks, 0)
		if age := time.Since(c.rule.beats[j.ID].seen); j.Holder != "" && (n.LastBeat < 0 || age < n.LastBeat) {
			n.LastBeat = age
		}
	}
	return nodes
}

// Journals returns the journals that this balancer has loaded. The first one is its
// own, for new tasks.
func (c *Cluster) Journals() (held []task.Journal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, j := range c.journals {
		if !c.held[j.ID] {
			continue
		}
		if !j.Mine { // adopted since the last beat
			j.Epoch++
		}
		held = append(held, j.Journal)
		if j.ID == c.own {
			held[0], held[len(held)-1] = held[len(held)-1], held[0]
		}
	}
	return held
}

// Sharing returns the part of this balancer in the shared store, as of the last beat.
func (c *Cluster) Sharing() dispatch.Sharing {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.counts
	s.LastBeat = -1
	if !c.renewed.IsZero() {
		s.LastBeat = time.Since(c.renewed)
	}
	for _, j := range c.journals {
		if j.Mine {
			s.Held = append(s.Held, j.Journal)
		}
	}
	return s
}
