package api

import (
	"cmp"
	"slices"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
)

// nodeNames tells the balancers apart in responses. Two balancers on one host have the same name by default, and
// each then gets its address beside that name.
type nodeNames []dispatch.NodeInfo

func (s *Admin) nodeNames() nodeNames {
	if s.opt.Nodes == nil {
		return nil
	}
	return s.opt.Nodes()
}

// of returns the name for the balancer at an address, which is empty if it is unknown.
func (all nodeNames) of(name, address string) string {
	isNamesake := func(n dispatch.NodeInfo) bool { return n.Name == name && n.Address != address }
	if address != "" && slices.ContainsFunc(all, isNamesake) {
		return mail.NameWithAddress(name, address)
	}
	return name
}

// ofSilent returns the names for other balancers that have not answered, of which only the plain names are known.
// Among namesakes, it chooses those whose last beats are the oldest.
func (all nodeNames) ofSilent(plain []string) (names []string) {
	others := slices.Clone(all)
	slices.SortStableFunc(others, func(a, b dispatch.NodeInfo) int { return cmp.Compare(b.LastBeat, a.LastBeat) })
	for _, name := range plain {
		i := slices.IndexFunc(others, func(n dispatch.NodeInfo) bool { return n.Name == name && !n.Self })
		if i >= 0 {
			name = all.of(name, others[i].Address)
			others = slices.Delete(others, i, i+1)
		}
		names = append(names, name)
	}
	return names
}
