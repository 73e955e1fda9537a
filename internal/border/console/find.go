package console

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

const (
	// foundOfAKind is how many tasks or functions a search shows for each meaning of its text.
	foundOfAKind = 5
	// spellingPage is how many tasks a search for other spellings reads at a time.
	spellingPage = 200
)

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
	// onlyOtherCases means that no task has the text as it was typed, and that the search for other cases is unfinished.
	onlyOtherCases bool
}

// find searches for a text in each of its meanings, in any case. Text that is no valid name of a kind matches none.
func (p *page) find() (any, error) {
	text := fromField(strings.TrimSpace(p.r.FormValue("q")))
	d := &findData{Text: short(text, 128)}
	p.Subtitle = d.Text
	if text == "" || !utf8.ValidString(text) {
		return d, nil
	}
	for _, m := range meanings {
		found, err := p.findMeaning(m, text)
		if err != nil {
			return nil, err
		}
		if found != nil {
			d.Kinds = append(d.Kinds, *found)
		}
	}
	if slices.ContainsFunc(d.Kinds, func(k foundTasks) bool { return len(k.Tasks) > 0 }) {
		// Otherwise each search in a large store would offer to continue for IDs, functions and keys.
		d.Kinds = slices.DeleteFunc(d.Kinds, func(k foundTasks) bool { return k.onlyOtherCases })
	}
	var err error
	d.Functions, err = p.findFunctions(text)
	return d, err
}

// findMeaning returns the tasks for one meaning of a text, or nil. Where the case makes no difference, it uses the
// exact filter, which may have an index, and whose list has the buttons for all that match.
func (p *page) findMeaning(m meaning, text string) (*foundTasks, error) {
	var exact filter
	*m.field(&exact) = text
	if m.isOfFailure {
		exact.State = "FAILED"
	}
	anyCase := exact
	anyCase.IgnoreCase = "true"
	hasOthers, unfinished, err := p.api.hasOtherSpelling(m, &anyCase)
	switch {
	case status.Code(err) == codes.InvalidArgument:
		return nil, nil
	case err != nil:
		return nil, err
	case hasOthers, unfinished && m.isOfFailure:
		return p.findTasks(m, &anyCase)
	}
	found, err := p.findTasks(m, &exact)
	if found == nil && unfinished {
		found = &foundTasks{Title: p.foundTitle(m, &anyCase), Path: anyCase.withChildren().path(), onlyOtherCases: true}
	}
	return found, err
}

// hasOtherSpelling reports whether a filter that ignores case selects a task that it would not select otherwise.
func (cl *clients) hasOtherSpelling(m meaning, f *filter) (found, unfinished bool, _ error) {
	selected, err := f.wire()
	text := *m.field(f)
	if err != nil || strings.ToLower(text) == strings.ToUpper(text) {
		return false, false, err
	}
	req := &pb.ListTasksRequest{Filter: selected, Order: pb.TaskOrder_TASK_ORDER_ENQUEUED}
	others, token, err := cl.search(req, spellingPage, func(t *pb.Task) bool { return m.spelling(t, text) != text })
	return len(others) > 0, token != "", err
}

func (lc locale) foundTitle(m meaning, f *filter) string {
	return fmt.Sprint(lc.T[m.word], ": ", short(*m.field(f), 128))
}

// findTasks returns the first tasks of a filter, or nil. If it names an ID, the task with just that ID comes first.
func (p *page) findTasks(m meaning, f *filter) (*foundTasks, error) {
	selected, err := f.wire()
	if err != nil {
		return nil, err
	}
	found := &foundTasks{Title: p.foundTitle(m, f), Path: f.withChildren().path()}
	req := &pb.ListTasksRequest{Filter: selected, Order: pb.TaskOrder_TASK_ORDER_ENQUEUED}
	if f.ID != "" {
		if f.IgnoreCase == "" { // that has an index
			req.Order = pb.TaskOrder_TASK_ORDER_ID
		}
		if t, err := p.api.basicTask(f.ID); err == nil { // the listing reports other errors
			found.Tasks = append(found.Tasks, p.taskRow(t, false))
		}
	}
	tasks, token, err := p.api.search(req, foundOfAKind, func(t *pb.Task) bool { return t.GetTaskId() != f.ID })
	if status.Code(err) == codes.InvalidArgument {
		return nil, nil
	}
	for _, t := range tasks {
		found.Tasks = append(found.Tasks, p.taskRow(t, false))
	}
	if len(found.Tasks) == 0 && token == "" {
		return nil, err
	}
	return found, err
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
