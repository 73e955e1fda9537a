package console

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
)

// shownGroups is how many groups of failures a page shows.
const shownGroups = 100

// failuresData is the data of the template "failures".
type failuresData struct {
	Groups                []groupRow
	Others, Next, Nothing string
	Changes               bool
	Partly                bool // failed children may be missing
	// Calls is the page that leads to the errors of calls; empty if the caller may not see it.
	Calls string
}

// groupRow is a group of failures, with its most frequent messages if it has several.
type groupRow struct {
	failureRow
	Messages      []failureRow
	OtherMessages string
	AllMessages   string // the group's own page; empty on that page
}

type failureRow struct {
	Function, Reason, Count, Tasks, Retry, Delete, LastID, Message string
	Last                                                           template.HTML
}

// cause returns the reason of a failure, with the type of its error if it has one.
func cause(reason, errorType string) string {
	if errorType == "" || errorType == "-" || errorType == reason {
		return short(reason, 128)
	}
	return short(reason, 128) + " · " + short(errorType, 128)
}

// messageOf returns the message of a failure for a place beside its cause.
func messageOf(f *pb.Failure) string { return withoutType(f.GetMessage(), f.GetErrorType()) }

// withoutType returns a message for a place beside the type of its error. Those of Python have that type at
// their beginning, or before the text of a cause.
func withoutType(message, errorType string) string {
	parts := strings.Split(message, ": ")
	if i := slices.Index(parts, errorType); i >= 0 && errorType != "" {
		return strings.Join(slices.Delete(parts, i, i+1), ": ")
	}
	return message
}

func (p *page) failures() (any, error) {
	f := p.filter()
	selected, err := f.wire()
	if err != nil {
		return nil, err
	}
	groups, err := p.api.failureGroups(selected)
	if err != nil {
		return nil, err
	}
	d := &failuresData{Next: p.next(groups.next), Nothing: p.nothing(groups.next, "NoFailures"), Partly: groups.partly}
	if f.Any() {
		d.Nothing = p.nothing(groups.next, "NoSuchFailures")
	}
	d.Changes = (p.May.Administer || p.May.Submit) && f.IgnoreCase == ""
	switch {
	case p.May.Observe && f.Function != "":
		d.Calls = functionPath(f.Function)
	case p.May.Observe:
		d.Calls = "/console/functions"
	}
	var others int64
	for i, g := range groups.largestFirst() {
		if i >= shownGroups {
			others += g.tasks
			continue
		}
		d.Groups = append(d.Groups, p.groupRow(*f, g, groups))
	}
	if others > 0 {
		d.Others = fmt.Sprintf(p.T["OtherTasks"], p.number(others))
	}
	return d, nil
}

// groupRow describes a group of the tasks that a filter selects.
func (p *page) groupRow(f filter, g *failureGroup, all *failureGroups) groupRow {
	isOwnPage := f.Function != "" && f.Reason != "" && f.ErrorType != ""
	f.State, f.Function, f.Reason, f.ErrorType = "FAILED", g.function, g.reason, g.errorType
	row := groupRow{failureRow: p.failureRow(f, g.failureCount, all)}
	row.Message = cmp.Or(short(withoutType(g.lastMessage, g.errorType), 200), g.lastID)
	shown := messagesOfAPage
	if !isOwnPage {
		shown, row.AllMessages = messagesOfAGroup, "/console/failures?"+f.query().Encode()
	}
	common, others := g.commonMessages(shown)
	patterns := make([]string, len(common))
	for i := range common {
		patterns[i] = withoutType(common[i].pattern(), g.errorType)
	}
	for i, label := range messageLabels(patterns) {
		f.ErrorGroup = common[i].group.String()
		below := p.failureRow(f, common[i].failureCount, all)
		below.Message = label
		row.Messages = append(row.Messages, below)
	}
	if others > 0 {
		row.OtherMessages = fmt.Sprintf(p.T["OtherMessages"], p.number(others))
	}
	return row
}

// failureRow describes counted tasks. It adds to their filter what leaves out the children that were not counted.
func (p *page) failureRow(f filter, count failureCount, all *failureGroups) failureRow {
	switch {
	case count.children == 0:
		f.NoParent, f.Children = "true", ""
	case f.Parent == "":
		f.Unhandled = "true"
	}
	row := failureRow{
		Function: f.Function, Reason: cause(f.Reason, f.ErrorType), Count: p.bound(count.tasks, all.isWhole(count)),
		LastID: count.lastID, Last: p.ago(timestamppb.New(count.lastTime)), Tasks: f.listPath(),
	}
	if f.Reason != "" { // else the buttons would select other groups
		row.Retry, row.Delete = bulkPath("retry", &f), bulkPath("delete", &f)
	}
	return row
}
