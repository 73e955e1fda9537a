package console

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// foundOfAKind is how many tasks or functions a search shows for each meaning of its text.
const foundOfAKind = 5

// findData is the data of the template "find".
type findData struct {
	Text      string
	Functions []link
	Kinds     []foundTasks
}

// foundTasks has the newest tasks that match one meaning of a text. Without tasks, the search ran out of time.
type foundTasks struct {
	Title, Path string
	Tasks       []taskRow
}

// find searches for a text in each of its meanings. Text that is no valid name of a kind matches none of it.
func (p *page) find() (any, error) {
	text := fromField(strings.TrimSpace(p.r.FormValue("q")))
	d := &findData{Text: short(text, 128)}
	p.Subtitle = d.Text
	if text == "" || !utf8.ValidString(text) {
		return d, nil
	}
	for _, kind := range []struct {
		word   string
		filter filter
	}{
		{"IDBegins", filter{ID: text}},
		{"Function", filter{Function: text}},
		{"Key", filter{Key: text}},
		{"ErrorType", filter{ErrorType: text, State: "FAILED"}},
		{"Reason", filter{Reason: text, State: "FAILED"}},
		{"ErrorMessage", filter{ErrorMessage: text, State: "FAILED"}},
	} {
		tasks, more, err := p.findTasks(&kind.filter)
		if err != nil {
			return nil, err
		}
		if len(tasks) > 0 || more {
			title := fmt.Sprint(p.T[kind.word], ": ", d.Text)
			d.Kinds = append(d.Kinds, foundTasks{title, kind.filter.withChildren().path(), tasks})
		}
	}
	var err error
	d.Functions, err = p.findFunctions(text)
	return d, err
}

// findTasks returns the first tasks of a filter. If it names an ID, the task with just that ID comes first.
func (p *page) findTasks(f *filter) (rows []taskRow, more bool, _ error) {
	selected, err := f.wire()
	if err != nil {
		return nil, false, err
	}
	req := &pb.ListTasksRequest{Filter: selected, Order: pb.TaskOrder_TASK_ORDER_ENQUEUED}
	if f.ID != "" { // that has an index
		req.Order = pb.TaskOrder_TASK_ORDER_ID
		get := &pb.GetTaskRequest{TaskId: f.ID, View: pb.TaskView_TASK_VIEW_BASIC, Blobs: true}
		if resp, err := p.api.tasks.GetTask(p.r.Context(), get); err == nil { // the listing reports other errors
			rows = append(rows, p.taskRow(resp.GetTask(), false))
		}
	}
	found, token, err := p.api.search(req, foundOfAKind, func(t *pb.Task) bool { return t.GetTaskId() != f.ID })
	if status.Code(err) == codes.InvalidArgument {
		return nil, false, nil
	}
	for _, t := range found {
		rows = append(rows, p.taskRow(t, false))
	}
	return rows, token != "", err
}

// findFunctions returns the pages of the functions in use whose names contain a text.
func (p *page) findFunctions(text string) (all []link, _ error) {
	if !p.May.Observe {
		return nil, nil
	}
	resp, err := p.api.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 1000, Cluster: p.wholeCluster()})
	for _, f := range resp.GetFunctions() {
		if len(all) < 4*foundOfAKind && strings.Contains(strings.ToLower(f.GetName()), strings.ToLower(text)) {
			all = append(all, link{Name: f.GetName(), Path: functionPath(f.GetName())})
		}
	}
	return all, err
}
