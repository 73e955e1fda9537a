package console

import (
	"cmp"
	"errors"
	"html/template"
	"net/url"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

const (
	tasksPerPage = 50
	// searchTime limits how long a page looks for tasks that match. The next one continues.
	searchTime = 150 * time.Millisecond
)

// tasksData is the data of the template "tasks".
type tasksData struct {
	Filter                         *filter
	Tabs                           []tab
	Orders                         []option
	Note, Nothing, Stopped         string // above the tasks, in their place, and below them
	Finished                       bool   // the rows have the time of the finish, not of the enqueue
	Tasks                          []taskRow
	Next                           string
	Changes                        bool // the caller may change tasks
	RetryAll, CancelAll, DeleteAll string
	WithChildren                   string // the path to try if nothing was found among the other tasks
	LacksCalls                     bool   // the user may look for calls here
	Pattern                        string // describes the filter's ErrorGroup
	ExactLists                     []link // in place of the changes of all that match, if the filter ignores case
	Unused                         bool   // there is no task at all
}

type taskRow struct {
	ID, Function, Name, Key, Took, Attempt string
	Reason, Message, Payload               string
	State                                  stateData
	Progress                               progressData
	When                                   template.HTML
	Shown                                  string // its taskVersion
}

// tasks shows the list of tasks. After a wrong value in the filter, it shows only the form, with the error.
func (p *page) tasks() (any, error) {
	d, err := p.listTasks()
	if status.Code(err) != codes.InvalidArgument {
		return d, err
	}
	wrong := &fieldError{problem: status.Convert(err).Message()}
	if !errors.As(err, &wrong) {
		p.Notice = notice{Text: clean(wrong.problem), Warns: true}
	}
	p.rejected = &rejectedForm{typed: p.r.URL.Query(), fieldError: wrong}
	return &tasksData{Filter: p.filter(), Orders: p.orderOptions()}, nil
}

func (p *page) listTasks() (*tasksData, error) {
	f := p.filter()
	d := &tasksData{Filter: f, Orders: p.orderOptions(), Changes: p.May.Administer || p.May.Submit}
	listed := f.listed()
	d.RetryAll, d.CancelAll, d.DeleteAll = bulkPath("retry", listed), bulkPath("cancel", listed), bulkPath("delete", listed)
	selected, err := listed.wire()
	if err != nil {
		return nil, err
	}
	order, err := p.order(selected.State)
	if err != nil {
		return nil, err
	}
	req := &pb.ListTasksRequest{Filter: selected, Order: order, Previews: true}
	found, token, err := p.api.search(req, tasksPerPage, nil)
	if err != nil {
		return nil, err
	}
	d.Tabs, d.Finished = p.tabs(*f, req), req.Order == pb.TaskOrder_TASK_ORDER_FINISHED
	d.Pattern = p.api.groupPattern(listed)
	if f.IgnoreCase != "" {
		d.ExactLists = exactLists(f, found)
	}
	for _, t := range found {
		d.Tasks = append(d.Tasks, p.taskRow(t, d.Finished))
	}
	if d.Next, d.Nothing = p.next(token), p.nothing(token, "NoTasks"); req.Order != order {
		if d.Note = p.T["NotIndexed"]; d.Next != "" {
			d.Next = withParameter(d.Next, "order", "id")
		}
	}
	if len(found) == 0 && listed.NoParent != "" && f.Any() {
		d.WithChildren = f.withChildren().path()
	}
	d.Unused = len(found) == 0 && !f.Any() && token == "" && p.r.FormValue("page") == ""
	d.LacksCalls = len(found) == 0 || f.State == "QUEUED" || f.State == "RUNNING"
	if d.Next != "" && len(d.Tasks) > 0 && len(d.Tasks) < tasksPerPage {
		d.Stopped = p.T["SearchStopped"]
	}
	return d, nil
}

// search lists tasks from the request's page on, until it has n that keep accepts, or searchTime is over.
// keep may be nil. If the store has no index for the usual order, search changes req to the order by ID.
func (cl *clients) search(req *pb.ListTasksRequest, n int, keep func(*pb.Task) bool) (found []*pb.Task, token string, _ error) {
	token = cl.r.FormValue("page")
	for start := time.Now(); ; {
		req.PageSize, req.PageToken = int32(n-len(found)), token
		resp, err := cl.tasks.ListTasks(cl.r.Context(), req)
		if status.Code(err) == codes.FailedPrecondition && token == "" && req.Order != pb.TaskOrder_TASK_ORDER_ID && cl.r.FormValue("order") == "" { // NOT_INDEXED
			req.Order = pb.TaskOrder_TASK_ORDER_ID
			continue
		}
		if err != nil {
			return nil, "", err
		}
		for _, t := range resp.Tasks {
			if keep == nil || keep(t) {
				found = append(found, t)
			}
		}
		if token = resp.NextPageToken; token == "" || len(found) >= n || time.Since(start) > searchTime {
			return found, token, nil
		}
	}
}

func (p *page) taskRow(t *pb.Task, byFinish bool) taskRow {
	row := taskRow{
		ID: t.TaskId, Function: t.Function, Name: t.ChildName, Key: t.Key, State: p.stateOf(t), When: p.ago(t.EnqueueTime),
		Reason: p.causeOf(t.Failure), Message: short(messageOf(t.Failure), 200), Payload: preview(t.PayloadPreview),
	}
	row.Shown = taskVersion(t)
	if byFinish {
		row.When = p.ago(t.FinishTime)
	}
	if t.FinishTime == nil {
		row.Progress = p.progress(t.Progress)
	}
	if t.Attempt > 0 && !t.Manual {
		row.Attempt = p.number(int64(t.Attempt))
	}
	start := t.StartTime
	if t.HasSaves || t.Manual { // their last attempts say little
		start = t.EnqueueTime
	} else if t.FinishTime == nil && t.State != pb.TaskState_TASK_STATE_RUNNING {
		start = nil
	}
	if start != nil {
		row.Took = p.duration(cmp.Or(t.FinishTime, p.info.GetTime()).AsTime().Sub(start.AsTime()))
	}
	return row
}

func withParameter(path, name, value string) string {
	u, err := url.Parse(path)
	if err != nil { // back has parsed it
		return "/console/"
	}
	query := u.Query()
	query.Set(name, value)
	u.RawQuery = query.Encode()
	return u.String()
}
