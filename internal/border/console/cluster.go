package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/mail"
)

// cluster shows the balancers that share the store, and those that exchange tasks with this
// one.
func (p *page) cluster() (any, error) {
	resp, err := p.api.admin.ListNodes(p.r.Context(), &pb.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	holders := tableData{Title: p.T["SharedStore"], Head: p.head("Balancer", "Address", "Version", "Database", "LeaseRenewed", "Journals", "Tasks")}
	peers := tableData{
		Title: p.T["Exchange"], Empty: p.T["NoPeers"],
		Head: p.head("Balancer", "State", "HandedOver", "ReturnedByIt", "Taken", "ReturnedToIt", "RoundTrip", "FreeSlots"),
	}
	for _, n := range resp.Nodes {
		if len(n.Journals) > 0 {
			holders.Rows = append(holders.Rows, p.holderRow(n))
		}
		if n.Link != nil {
			peers.Rows = append(peers.Rows, p.peerRow(n, resp.Nodes))
		}
	}
	intro := []string{fmt.Sprintf(p.T["StoreIs"], clean(p.info.Store))}
	if len(resp.Nodes) == 0 {
		intro = append(intro, p.T["Alone"])
	}
	if p.info.StoreError != "" {
		intro = append(intro, fmt.Sprintf(p.T["StoreFails"], clean(p.info.StoreError))+".")
	}
	if resp.LinkError != "" {
		intro = append(intro, fmt.Sprintf(p.T["LinkFails"], clean(resp.LinkError))+".")
	}
	d := tablesData{Intro: strings.Join(intro, " ")}
	if len(holders.Rows) > 0 {
		d.Tables = append(d.Tables, holders)
	}
	if len(resp.Nodes) > 0 {
		d.Tables = append(d.Tables, peers)
	}
	return d, nil
}

// holderRow describes a balancer that shares the store, or node journals without a balancer.
func (lc locale) holderRow(n *pb.Node) []any {
	name, state, renewed := cmp.Or(clean(n.Name), lc.T["AwaitsAdoption"]), lc.T["NotConnected"], "–"
	if n.Self {
		name = fmt.Sprintf(lc.T["ThisOne"], name)
	}
	if n.Connected {
		state = lc.T["Connected"]
	}
	if n.Name != "" && n.LastBeatAgo != nil {
		renewed = fmt.Sprintf(lc.T["Ago"], lc.span(n.LastBeatAgo))
	}
	var journals []string
	for _, j := range n.Journals {
		journals = append(journals, fmt.Sprintf(lc.T["JournalEpoch"], j.Id, j.Epoch))
	}
	return []any{name, clean(n.Address), clean(n.Version), state, renewed, strings.Join(journals, ", "), lc.number(n.Tasks)}
}

// peerRow describes the exchange of tasks with another balancer.
func (lc locale) peerRow(n *pb.Node, all []*pb.Node) []any {
	name := n.Name
	isNamesake := func(other *pb.Node) bool { return other != n && other.Name == n.Name }
	if n.Address != "" && slices.ContainsFunc(all, isNamesake) {
		name = mail.NameWithAddress(name, n.Address)
	}
	l, state := n.Link, lc.T["Connected"]
	switch {
	case !l.Connected:
		state = lc.T["NotConnected"]
	case l.Draining:
		state = lc.T["Stopping"]
	}
	var free []string
	for _, f := range slices.Sorted(maps.Keys(l.FreeSlots)) {
		free = append(free, f+": "+lc.number(int64(l.FreeSlots[f])))
	}
	trip := "–"
	if l.RoundTrip != nil { // often below the millisecond at which span begins
		trip = lc.decimal(l.RoundTrip.AsDuration().Seconds()*1000) + " ms"
	}
	return []any{
		clean(name), state, lc.number(l.HandedOver), lc.number(l.Returned), lc.number(l.Taken), lc.number(l.Refused),
		trip, short(strings.Join(free, ", "), 200),
	}
}
