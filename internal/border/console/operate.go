package console

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/timespan"
)

// tablesData is the data of the template "table".
type tablesData struct {
	Intro, Next string
	Tables      []tableData
}

type tableData struct {
	Title, Empty string
	Head         []string
	Rows         [][]any
}

// head returns words for the head of a table.
func (lc locale) head(keys ...string) []string {
	all := make([]string, len(keys))
	for i, key := range keys {
		all[i] = lc.T[key]
	}
	return all
}

// moving lists the programs that still speak the text protocol.
func (p *page) moving() (any, error) {
	resp, err := p.api.admin.ListTextPeers(p.r.Context(), &pb.ListTextPeersRequest{PageToken: p.r.FormValue("page"), Cluster: p.wholeCluster()})
	if err != nil {
		return nil, err
	}
	p.covers(resp.Coverage)
	t := tableData{Empty: p.T["NoTextPeers"], Head: p.head("Address", "Role", "Port", "Connections", "Tasks", "FirstSeen", "LastSeen")}
	for _, peer := range resp.TextPeers {
		role := p.T["Client"]
		if peer.Kind == pb.TextPeerKind_TEXT_PEER_KIND_WORKER {
			role = strings.ToLower(p.T["Worker"])
		}
		t.Rows = append(t.Rows, []any{
			peer.Address, role, peer.Port, p.number(int64(peer.Connections)), p.number(peer.Tasks),
			fmt.Sprintf(p.T["Ago"], p.span(peer.FirstSeenAgo)), fmt.Sprintf(p.T["Ago"], p.span(peer.LastSeenAgo)),
		})
	}
	d := tablesData{Tables: []tableData{t}, Next: p.next(resp.NextPageToken)}
	if len(t.Rows) > 0 {
		d.Intro = p.T["MovingMeans"]
	}
	return d, nil
}

func (p *page) settings() (any, error) {
	resp, err := p.api.admin.GetSettings(p.r.Context(), &pb.GetSettingsRequest{})
	if err != nil {
		return nil, err
	}
	p.coversOwn()
	principals := tableData{Title: p.T["Principals"], Empty: p.T["Everyone"], Head: p.head("Name", "MaySubmit", "MayWork", "OtherRights")}
	for _, who := range resp.Principals {
		principals.Rows = append(principals.Rows, []any{who.Name, strings.Join(who.Submit, ", "), strings.Join(who.Work, ", "), p.otherRights(who)})
	}
	settings := tableData{Title: p.T["Settings"], Empty: p.T["NoSettings"], Head: p.head("Setting", "Value", "Source")}
	for _, s := range resp.Settings {
		settings.Rows = append(settings.Rows, []any{s.Name, settingValue(s.Value), cmp.Or(p.T[s.Source], s.Source)})
	}
	return tablesData{Tables: []tableData{principals, settings}}, nil
}

// settingValue returns the value of a setting. A duration reads as users write it, such as 14d for 336h0m0s.
func settingValue(value string) string {
	if d, err := time.ParseDuration(value); err == nil && d.String() == value {
		return timespan.Exact(d)
	}
	return clean(value)
}

func (lc locale) otherRights(who *pb.Principal) string {
	if who.Administer { // which includes the others
		return lc.T["administer"]
	}
	var all []string
	for _, right := range []struct {
		word string
		has  bool
	}{{"observe", who.Observe}, {"payloads", who.Payloads}, {"monitor", who.Monitor}} {
		if right.has {
			all = append(all, lc.T[right.word])
		}
	}
	if len(who.Answer) > 0 {
		all = append(all, fmt.Sprintf(lc.T["MayAnswer"], strings.Join(who.Answer, " ")))
	}
	if len(who.Schedule) > 0 {
		all = append(all, strings.ToLower(lc.T["Schedules"])+" "+strings.Join(who.Schedule, " "))
	}
	return strings.Join(all, ", ")
}
