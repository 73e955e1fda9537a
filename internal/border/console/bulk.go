package console

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// bulkPath returns the page that counts the tasks before it offers to change them.
func bulkPath(do string, f *filter) string {
	query := f.query()
	query.Set("do", do)
	return "/console/bulk?" + query.Encode()
}

// bulkData is the data of the template "bulk".
type bulkData struct {
	Conditions              []named
	Matched                 int64
	Sentence, Confirm, Back string
	Nothing, Next           string // if no task was found
	LeftOut                 string
	Hidden                  []named // fields of the form
}

func (p *page) dryRun() (any, error) {
	f := p.filter()
	do := p.r.FormValue("do")
	n, rest, err := p.api.bulk(do, f, true)
	if err != nil {
		return nil, err
	}
	count := p.number(n.matched)
	if rest != "" {
		count = fmt.Sprintf(p.T["AtLeast"], count)
	}
	d := &bulkData{Conditions: p.conditions(f), Matched: n.matched + n.runs, Back: f.path()}
	if f.NoParent == "" {
		d.Back = f.withChildren().path()
	}
	d.Nothing, d.Next = p.nothing(rest, "NothingToChange"), p.next(rest)
	if n.ordered > 0 {
		d.LeftOut = fmt.Sprintf(p.T["LeftOutOrdered"], p.number(n.ordered))
	}
	if n.refused > 0 {
		d.LeftOut = strings.TrimSpace(d.LeftOut + " " + fmt.Sprintf(p.T["LeftOutRefused"], p.number(n.refused)))
	}
	if n.cleanUps > 0 {
		d.LeftOut = strings.TrimSpace(d.LeftOut + " " + fmt.Sprintf(p.T["LeftOutCleanUps"], p.number(n.cleanUps)))
	}
	if n.left > 0 {
		d.LeftOut = strings.TrimSpace(d.LeftOut + " " + fmt.Sprintf(p.T["LeftOutDependents"], p.number(n.left)))
	}
	if n.needed > 0 {
		d.LeftOut = fmt.Sprintf(p.T["LeftOutNeeded"], p.number(n.needed))
	}
	if n.spared > 0 {
		d.LeftOut = strings.TrimSpace(d.LeftOut + " " + fmt.Sprintf(p.T["SparedCleanUps"], p.number(n.spared)))
	}
	if n.forbidden > 0 {
		d.LeftOut = strings.TrimSpace(d.LeftOut + " " + fmt.Sprintf(p.T["LeftOutForbidden"], p.number(n.forbidden)))
	}
	switch do {
	case "retry":
		d.Sentence, d.Confirm = fmt.Sprintf(p.T["WouldRetry"], count), p.T["RetryThem"]
		if n.dependencies > 0 {
			d.Sentence += " " + fmt.Sprintf(p.T["AlsoDependencies"], p.number(n.dependencies))
		}
		if n.runs > 0 {
			d.Sentence = p.aboutRuns(n, d.Sentence)
		}
		if n.dependents > 0 {
			d.Confirm = fmt.Sprintf(p.T["RetryThemAndDependents"], p.number(n.dependents))
		}
	case "delete":
		d.Sentence, d.Confirm = fmt.Sprintf(p.T["WouldDelete"], count), p.T["DeleteThem"]
	default:
		d.Sentence, d.Confirm = fmt.Sprintf(p.T["WouldCancel"], count), p.T["CancelThem"]
	}
	query := f.query()
	query.Set("do", do)
	if token := p.r.FormValue("page"); token != "" {
		query.Set("page", token)
	}
	if f.To == "" { // tasks that arrive after the count are not changed
		query.Set("to", time.Now().UTC().Format(time.RFC3339Nano))
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		d.Hidden = append(d.Hidden, named{name, query.Get(name)})
	}
	return d, nil
}

func (a *action) changeAll() (next string, err error) {
	f, do := a.filter(), a.r.PostFormValue("do")
	n, rest, err := a.api.bulk(do, f, false)
	next = tasksPath(f.Function, "")
	if rest != "" {
		next = withParameter(withParameter(bulkPath(do, f), "page", rest), "more", "1")
	}
	if rest == "" && n.moreRuns {
		next = withParameter(bulkPath(do, f), "more", "1")
	}
	if left := n.ordered + n.refused + n.cleanUps + n.left + n.needed + n.spared + n.forbidden; left > 0 {
		next = withParameter(next, "left", strconv.FormatInt(left, 10))
	}
	return withNotice(next, noticeOf[do], n.changed), err
}

// Limits of a change of many tasks.
const (
	bulkTime   = 30 * time.Second
	dryRunTime = time.Second
)

// bulkCounts are the sums of the responses to a change of many tasks.
type bulkCounts struct {
	matched, changed, ordered, refused, cleanUps, dependents, dependencies, left, needed int64
	// spared counts the clean-ups that are not cancelled or deleted, and forbidden what the caller may not remove.
	spared, forbidden int64
	// runs counts the runs that are retried for their children. moreRuns means that there may be others.
	runs, children int64
	moreRuns       bool
}

// bulk is bulkCalls, and for a retry also retries the runs of the children that match.
func (cl *clients) bulk(do string, f *filter, dry bool) (n bulkCounts, rest string, err error) {
	if err := cl.checkSelection(f); err != nil {
		return n, "", err
	}
	if do != "retry" || f.NoParent != "" || !f.Any() || cl.r.FormValue("page") != "" {
		return cl.bulkCalls(do, f, dry)
	}
	found, err := cl.failedRuns(f) // first, since a task that is retried may fail again at once
	if err != nil {
		return n, "", err
	}
	if n, rest, err = cl.bulkCalls(do, f, dry); err != nil {
		return n, "", err
	}
	n.runs, n.children, n.moreRuns = int64(len(found.roots)), found.children, found.more
	n.refused = max(0, n.refused-found.children-found.covered)
	if !dry {
		var retried int64
		retried, err = cl.retryRuns(found.roots)
		n.changed += retried
		n.refused += n.runs - retried
	}
	return n, rest, err
}

// bulkCalls changes or counts all tasks that match, from the request's page on. If time was up before
// all were found, rest is the page token for the others.
func (cl *clients) bulkCalls(do string, f *filter, dry bool) (n bulkCounts, rest string, err error) {
	selected, err := f.wire()
	if err != nil {
		return n, "", err
	}
	limit := bulkTime
	if dry {
		limit = dryRunTime
	}
	for start, token := time.Now(), cl.r.FormValue("page"); ; {
		var resp interface {
			GetMatched() int64
			GetChanged() int64
			GetNextPageToken() string
		}
		switch do {
		case "retry":
			resp, err = cl.retryTasks(&pb.RetryTasksRequest{Filter: selected, DryRun: dry, PageToken: token})
		case "delete":
			resp, err = cl.tasks.DeleteTasks(cl.r.Context(), &pb.DeleteTasksRequest{Filter: selected, DryRun: dry, PageToken: token})
		case "cancel":
			resp, err = cl.tasks.CancelTasks(cl.r.Context(), &pb.CancelTasksRequest{Filter: selected, DryRun: dry, PageToken: token})
		default:
			err = status.Errorf(codes.InvalidArgument, "nothing is called %q", short(do, 20))
		}
		if err != nil {
			return n, "", err
		}
		n.matched, n.changed, token = n.matched+resp.GetMatched(), n.changed+resp.GetChanged(), resp.GetNextPageToken()
		if retried, ok := resp.(*pb.RetryTasksResponse); ok {
			n.ordered, n.dependencies = n.ordered+retried.GetOrdered(), n.dependencies+retried.GetDependencies()
			n.refused += retried.GetRefused() - retried.GetWithCleanUps()
			n.cleanUps += retried.GetWithCleanUps()
			n.dependents, n.left = n.dependents+retried.GetDependents().GetRetried(), n.left+retried.GetDependents().GetLeft()
		}
		if deleted, ok := resp.(*pb.DeleteTasksResponse); ok {
			n.needed += deleted.GetNeeded()
			n.spared, n.forbidden = n.spared+deleted.GetCleanUps(), n.forbidden+deleted.GetRefused()
		}
		if cancelled, ok := resp.(*pb.CancelTasksResponse); ok {
			n.spared, n.forbidden = n.spared+cancelled.GetCleanUps(), n.forbidden+cancelled.GetRefused()
		}
		if token == "" || time.Since(start) > limit {
			return n, token, nil
		}
	}
}
