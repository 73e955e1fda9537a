package console

import (
	"net/http"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/auth"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/method"
)

// entry is a page in the menu or the footer.
type entry struct {
	word  string
	shown bool
	// paths has its own below /console/, and then those of the pages that belong to it.
	paths []string
}

// navigation returns the pages that the caller may open: those for daily work, and those about the
// installation.
func (p *page) navigation() (menu, footer []link) {
	if p.info == nil {
		return nil, nil
	}
	tasks := p.MaySearch()
	menu = p.links([]entry{
		{"Overview", p.May.Observe, []string{""}},
		{"Tasks", tasks, []string{"tasks", "bulk", "try", "retry"}},
		{"FailuresKind", tasks, []string{"failures"}},
		{"Approvals", tasks || p.May.Answer, []string{"approvals"}},
		{"Functions", p.May.Observe, []string{"functions", "function", "limits"}},
		{"Workers", p.May.Observe, []string{"workers", "worker", "drain"}},
		{"Schedules", p.May.Observe || len(p.Caller.GetSchedule()) > 0, []string{"schedules", "schedule"}},
	})
	return menu, p.links([]entry{
		{"Cluster", p.May.Observe, []string{"cluster"}},
		{"Settings", p.May.Observe, []string{"settings"}},
		{"Moving", p.May.Observe && p.usesText(), []string{"moving"}},
	})
}

// land leads a caller that may not see the overview to the first page of its menu, or says that it has none.
func (p *page) land(w http.ResponseWriter) {
	menu, _ := p.navigation()
	if len(menu) > 0 {
		redirect(w, p.r, menu[0].Path)
		return
	}
	p.Title, p.Live = p.T["NoPages"], false
	p.write(w, http.StatusOK, "noPages")
}

// MaySearch reports whether the caller may list tasks.
func (d *pageData) MaySearch() bool { return d.May.Observe || d.May.Submit }

// MayEnqueue reports whether pages offer a new task of a function. An HTTP server and a route take no tasks.
func (d *pageData) MayEnqueue(function string) bool {
	isAllowed := d.Caller == nil || auth.Matches(d.Caller.GetSubmit(), function)
	return isAllowed && !forward.IsFunction(function) && !method.IsRoute(function)
}

func (p *page) links(entries []entry) (all []link) {
	here, _, _ := strings.Cut(strings.TrimPrefix(p.r.URL.Path, "/console/"), "/")
	for _, e := range entries {
		if e.shown {
			all = append(all, link{p.T[e.word], "/console/" + e.paths[0], slices.Contains(e.paths, here)})
		}
	}
	return all
}

// usesText reports whether the balancer has a port for the text protocol, or an adapter has reported a peer.
func (p *page) usesText() bool {
	if p.c.o.TextPorts {
		return true
	}
	resp, _ := p.api.admin.ListTextPeers(p.r.Context(), &pb.ListTextPeersRequest{PageSize: 1}) // the page works without the link
	return len(resp.GetTextPeers()) > 0
}
