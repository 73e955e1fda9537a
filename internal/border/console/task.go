package console

import (
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/parse"
)

// taskData is the data of the template "task".
type taskData struct {
	ID, Explanation        string
	State                  stateData
	Failure                *named // a reason and a message
	Changes, Cancel, Retry bool
	Cause                  *causeData
	Graph                  *graphData
	// Open changes when a dependency of a small graph ends, so that the browser draws it again.
	Open     int32
	Facts    []fact
	Attempts []attemptRow
	Withheld bool
	Contents []content
	Commands []string
}

type fact struct {
	Name  string
	Value any
	Path  string
}

type attemptRow struct {
	Number                                       int32
	Worker, Took, Class, Points, Reason, Message string
	Started                                      template.HTML
}

func (p *page) task() (any, error) {
	id := parse.FromSegment(p.r.PathValue("id"))
	x, err := p.tasks.ExplainTask(p.r.Context(), &pb.ExplainTaskRequest{TaskId: id})
	if err != nil {
		return nil, err
	}
	d := &taskData{ID: x.TaskId, State: p.stateOf(x.State, x.Waiting), Explanation: clean(x.Explanation), Open: min(x.Waiting.GetOpen(), redrawnTasks)}
	if p.update { // the browser loads the page again when the state has changed
		return d, nil
	}
	resp, err := p.tasks.GetTask(p.r.Context(), &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Blobs: true})
	if err != nil {
		return nil, err
	}
	t := resp.Task
	final := t.State >= pb.TaskState_TASK_STATE_SUCCEEDED
	p.Title, p.Live = p.T["Task"]+" "+t.TaskId, !final
	if d.State = p.stateOf(t.State, t.Waiting); final { // the page shows the rest
		d.Explanation = ""
	}
	d.Changes, d.Cancel, d.Retry = p.mayChange(t), !final, final && t.State != pb.TaskState_TASK_STATE_SUCCEEDED
	if t.Failure != nil {
		d.Failure = &named{short(t.Failure.Reason, 128), clean(t.Failure.Message)}
	}
	d.Facts, d.Attempts, d.Withheld = p.facts(t), p.attempts(t), t.ContentWithheld
	if !t.ContentWithheld {
		d.Contents = append(d.Contents, p.content("payload", t.Payload, t.PayloadBlob, t))
		if t.State == pb.TaskState_TASK_STATE_SUCCEEDED {
			d.Contents = append(d.Contents, p.content("result", t.Result, t.ResultBlob, t))
		}
	}
	if d.Cause = p.cause(t.Cause); t.After != nil {
		if d.Graph, err = p.graph(t); err != nil {
			return nil, err
		}
	}
	d.Commands = p.commands(t)
	return d, nil
}

// mayChange reports whether the page shows buttons that change a task.
func (p *page) mayChange(t *pb.Task) bool {
	return p.May.Administer || p.May.Submit && t.Owner == p.Caller.GetName()
}

func (p *page) facts(t *pb.Task) []fact {
	all := []fact{{p.T["Function"], t.Function, "/console/tasks?" + url.Values{"function": {t.Function}}.Encode()}}
	if t.Owner != "" {
		all = append(all, fact{p.T["Owner"], t.Owner, "/console/tasks?" + url.Values{"owner": {t.Owner}}.Encode()})
	}
	if t.Key != "" {
		all = append(all, fact{Name: p.T["Key"], Value: clean(t.Key)})
	}
	all = append(all, fact{Name: p.T["Enqueued"], Value: moment(t.EnqueueTime)})
	for _, when := range []struct {
		word string
		at   *timestamppb.Timestamp
	}{{"MayRun", t.RunAt}, {"Finished", t.FinishTime}, {"KeptUntil", t.ForgetTime}} {
		if when.at != nil {
			all = append(all, fact{Name: p.T[when.word], Value: moment(when.at)})
		}
	}
	if t.FinishTime == nil {
		all = append(all, fact{Name: p.T["Expires"], Value: moment(t.ExpireTime)})
	}
	all = append(all, fact{Name: p.T["Priority"], Value: t.Priority},
		fact{Name: p.T["Attempts"], Value: fmt.Sprintf(p.T["AttemptsText"], t.FailedAttempts, t.MaxAttempts, t.LostAttempts)})
	if trace, ok := p.trace(t.Metadata); ok {
		all = append(all, trace)
	}
	for _, k := range slices.Sorted(maps.Keys(t.Metadata)) {
		all = append(all, fact{Name: p.T["Metadata"], Value: clean(k + "=" + t.Metadata[k])})
	}
	return all
}

// attempts formats the attempts, with a timeline from the first start to the last end.
func (p *page) attempts(t *pb.Task) (rows []attemptRow) {
	if len(t.Attempts) == 0 {
		return nil
	}
	end := func(a *pb.Attempt) time.Time {
		if a.EndTime == nil {
			return p.info.Time.AsTime()
		}
		return a.EndTime.AsTime()
	}
	first := t.Attempts[0].StartTime.AsTime()
	whole := max(end(t.Attempts[len(t.Attempts)-1]).Sub(first), 1).Seconds()
	for _, a := range t.Attempts {
		from := a.StartTime.AsTime().Sub(first).Seconds()
		to := end(a).Sub(first).Seconds()
		row := attemptRow{
			Number: a.Attempt, Worker: a.WorkerId, Started: moment(a.StartTime), Took: p.duration(end(a).Sub(a.StartTime.AsTime())), Class: "succeeded",
			Points: bar(min(from, 0.99*whole), max(to, from+0.01*whole), whole), // visible, however short
			Reason: short(a.Failure.GetReason(), 128), Message: clean(a.Failure.GetMessage()),
		}
		switch {
		case a.EndTime == nil:
			row.Class = "running"
		case a.Failure != nil:
			row.Class = "failed"
		default:
			row.Message = p.T["SUCCEEDED"]
		}
		rows = append(rows, row)
	}
	return rows
}

// commands returns command lines that read or repeat the task.
func (p *page) commands(t *pb.Task) []string {
	scheme := "http://"
	if p.r.TLS != nil {
		scheme = "https://"
	}
	all := []string{
		"curl " + scheme + clean(p.r.Host) + "/v1/tasks/" + parse.Segment(t.TaskId),
		"client get --balancer " + p.c.o.Balancer + " " + argument(t.TaskId),
		`grpcurl -plaintext -d '{"task_id":"` + t.TaskId + `"}' ` + p.c.o.Balancer + " reparto.v1.TaskService/GetTask",
	}
	if t.ResultBlob != nil {
		all = append(all, "client wait --balancer "+p.c.o.Balancer+" -o result "+argument(t.TaskId))
	}
	if text := string(t.Payload); !t.ContentWithheld && t.PayloadBlob == nil && len(text) <= 1000 && clean(text) == text {
		all = append(all, "client enqueue --balancer "+p.c.o.Balancer+" "+argument(t.Function)+" '"+strings.ReplaceAll(text, "'", `'\''`)+"'")
	}
	return all
}

// argument returns a name as the first argument after the flags of a command line.
func argument(name string) string {
	if strings.HasPrefix(name, "-") {
		return "-- " + name
	}
	return name
}

func (p *page) changeTask() (next string, err error) {
	id, do := parse.FromSegment(p.r.PathValue("id")), p.r.PathValue("do")
	return withNotice("/console/tasks/"+parse.Segment(id), noticeOf[do], 1), p.changeOne(id, do)
}

// download sends the payload or the result of a task as a file.
func (c *Console) download(w http.ResponseWriter, r *http.Request) {
	p, err := c.open(r)
	var resp *pb.GetTaskResponse
	if err == nil {
		resp, err = p.tasks.GetTask(r.Context(), &pb.GetTaskRequest{TaskId: parse.FromSegment(r.PathValue("id")), View: pb.TaskView_TASK_VIEW_FULL})
	}
	if err != nil {
		p.fail(w, err)
		return
	}
	content, part := resp.Task.Payload, r.PathValue("part")
	switch {
	case part != "payload" && part != "result":
		http.NotFound(w, r)
		return
	case resp.Task.ContentWithheld:
		http.Error(w, p.T["Withheld"], http.StatusForbidden)
		return
	case part == "result" && resp.Task.State != pb.TaskState_TASK_STATE_SUCCEEDED:
		http.NotFound(w, r)
		return
	case part == "result":
		content = resp.Task.Result
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+strings.ReplaceAll(resp.Task.TaskId, ":", "-")+"-"+part+`"`)
	_, _ = w.Write(content) // fails if the browser has disconnected
}
