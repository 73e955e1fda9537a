package console

import (
	"fmt"
	"html/template"
	"net/url"
	"strconv"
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
	States, Orders                 []option
	Note, Nothing, Stopped         string // above the tasks, in their place, and below them
	Keys, Finished                 bool   // the table has these columns
	Tasks                          []taskRow
	Next                           string
	Changes                        bool // the caller may change tasks
	RetryAll, CancelAll, DeleteAll string
}

type taskRow struct {
	ID, Function, Key, Reason, Message string
	State                              stateData
	Enqueued, Finished                 template.HTML
}

func (p *page) listTasks() (any, error) {
	f := p.filter()
	d := &tasksData{Filter: f, States: p.stateOptions(f.State), Orders: p.orderOptions(), Changes: p.May.Administer || p.May.Submit}
	d.RetryAll, d.CancelAll, d.DeleteAll = bulkPath("retry", f), bulkPath("cancel", f), bulkPath("delete", f)
	selected, err := f.wire()
	if err != nil {
		return nil, err
	}
	order, err := p.order(selected.State)
	if err != nil {
		return nil, err
	}
	token := p.r.FormValue("page")
	for start := time.Now(); ; {
		resp, err := p.tasks.ListTasks(p.r.Context(), &pb.ListTasksRequest{Filter: selected, PageSize: int32(tasksPerPage - len(d.Tasks)), PageToken: token, Order: order})
		if status.Code(err) == codes.FailedPrecondition && token == "" && order != pb.TaskOrder_TASK_ORDER_ID && p.r.FormValue("order") == "" { // NOT_INDEXED
			order, d.Note = pb.TaskOrder_TASK_ORDER_ID, p.T["NotIndexed"]
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Tasks {
			d.Keys = d.Keys || t.Key != ""
			d.Tasks = append(d.Tasks, taskRow{
				Key: t.Key, Finished: moment(t.FinishTime),
				ID: t.TaskId, Function: t.Function, State: p.stateOf(t.State, t.Waiting), Enqueued: moment(t.EnqueueTime),
				Reason: cause(t.Failure.GetReason(), t.Failure.GetErrorType()), Message: short(t.Failure.GetMessage(), 200),
			})
		}
		token = resp.NextPageToken
		if token == "" || len(d.Tasks) >= tasksPerPage || time.Since(start) > searchTime {
			d.Next, d.Nothing, d.Finished = p.next(token), p.nothing(token, "NoTasks"), order == pb.TaskOrder_TASK_ORDER_FINISHED
			if d.Next != "" && d.Note != "" {
				d.Next = withParameter(d.Next, "order", "id")
			}
			if d.Next != "" && len(d.Tasks) > 0 && len(d.Tasks) < tasksPerPage {
				d.Stopped = p.T["SearchStopped"]
			}
			return d, nil
		}
	}
}

// changeSelected cancels or retries the tasks whose boxes are checked.
func (p *page) changeSelected() (next string, err error) {
	do, changed := p.r.PostFormValue("do"), 0
	ids := p.r.PostForm["task"]
	if len(ids) > tasksPerPage {
		return "", status.Errorf(codes.InvalidArgument, "%d tasks are selected; a page has %d", len(ids), tasksPerPage)
	}
	for _, id := range ids {
		switch err := p.changeOne(id, do); status.Code(err) {
		case codes.OK:
			changed++
		case codes.FailedPrecondition, codes.NotFound: // it has changed by itself
		default:
			return "", err
		}
	}
	return withNotice(back(p.r, "/console/tasks"), noticeOf[do], int64(changed)), nil
}

func (p *page) changeOne(id, do string) (err error) {
	switch do {
	case "retry":
		err = p.retryTask(id)
	case "cancel":
		_, err = p.tasks.CancelTask(p.r.Context(), &pb.CancelTaskRequest{TaskId: id})
	default:
		err = status.Errorf(codes.InvalidArgument, "nothing is called %q", short(do, 20))
	}
	return err
}

// noticeOf are the notices after a change, by the form's action.
var noticeOf = map[string]string{"retry": "HasRetried", "cancel": "HasCancelled", "delete": "HasDeleted"}

// withNotice returns a path of the Console with a notice for the page to show.
func withNotice(path, notice string, n int64) string {
	return withParameter(withParameter(path, "notice", notice), "n", strconv.FormatInt(n, 10))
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

// notice returns the text of the notice in the page's address.
func (p *page) notice() string {
	n, _ := strconv.ParseInt(p.r.FormValue("n"), 10, 64) // 0 if there is none
	switch key := p.r.FormValue("notice"); key {
	case "HasRetried", "HasCancelled", "HasDeleted", "RunsAdded":
		text := fmt.Sprintf(p.T[key], p.number(n))
		if p.r.FormValue("more") != "" {
			text += " " + p.T["MoreRemain"]
		}
		return text
	case "HasPaused", "HasResumed", "HasDrained", "HasSetLimits", "SchedulePaused", "ScheduleResumed", "RunSkipped":
		return p.T[key]
	}
	return ""
}
