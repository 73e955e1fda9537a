package console

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"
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
}

type failureRow struct {
	Function, Reason, Count, Tasks, Retry, Delete, LastID, Message string
	Last                                                           template.HTML
}

// cause returns the reason of a failure, with the type of its error if it has one.
func cause(reason, errorType string) string {
	if errorType == "" || errorType == "-" {
		return short(reason, 128)
	}
	return short(reason, 128) + " · " + short(errorType, 128)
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
	d.Changes = p.May.Administer || p.May.Submit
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
		d.Groups = append(d.Groups, p.groupRow(*f, g))
	}
	if others > 0 {
		d.Others = fmt.Sprintf(p.T["OtherTasks"], p.number(others))
	}
	return d, nil
}

// groupRow describes a group of the tasks that a filter selects.
func (p *page) groupRow(f filter, g *failureGroup) groupRow {
	f.State, f.Function, f.Reason, f.ErrorType = "FAILED", g.function, g.reason, g.errorType
	row := groupRow{failureRow: p.failureRow(f, g.failureCount)}
	row.Message = cmp.Or(short(g.lastMessage, 200), g.lastID)
	common, others := g.commonMessages(f.ErrorMessage)
	for _, m := range common {
		f.ErrorMessage = m.text
		row.Messages = append(row.Messages, p.failureRow(f, m.failureCount))
	}
	if others > 0 && len(common) > 0 {
		row.OtherMessages = fmt.Sprintf(p.T["OtherMessages"], p.number(others))
	}
	return row
}

// failureRow describes the tasks that a filter selects.
func (p *page) failureRow(f filter, count failureCount) failureRow {
	if count.children == 0 { // else the filter would also select the children that the count leaves out
		f.NoParent, f.Children = "true", ""
	}
	row := failureRow{
		Function: f.Function, Reason: cause(f.Reason, f.ErrorType), Message: short(f.ErrorMessage, 200),
		Count: p.number(count.tasks), LastID: count.lastID, Last: p.ago(timestamppb.New(count.lastTime)),
		Tasks: f.path(), Retry: bulkPath("retry", &f),
	}
	if f.NoParent == "" {
		row.Tasks = f.withChildren().path()
	}
	if f.Reason != "" && f.Reason == strings.TrimSpace(f.Reason) { // else it would select other groups
		row.Delete = bulkPath("delete", &f)
	}
	return row
}
