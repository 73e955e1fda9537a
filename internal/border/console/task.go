package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/text/parse"
	"reparto/internal/text/shell"
	"reparto/internal/wire/runs"
)

// taskData is the data of the template "task".
type taskData struct {
	ID, Explanation        string
	State                  stateData
	Failure                *named // a reason and a message
	Changes, Cancel, Retry bool
	AwaitsQuestion         bool // on this page, and nothing else
	RunNow, Copy           bool
	Harmless               bool // the Failure needs no action
	Signal                 *signalForm
	Cause                  *causeData
	Run                    *runData
	FailedSteps            *failedStepsData
	// Version changes with the state, when an attempt ends, at the first step, with the unread signals, and with the
	// end of a wait.
	Version string
	// Shown and ShownWait are the versions that its forms carry.
	Shown, ShownWait string
	NoRetry          string
	Stack            *named // a title and the stack
	Progress         progressData
	Output           outputData
	Facts            []fact
	Attempts         []attemptRow
	Withheld         bool
	Contents         []content
	Commands         []string
}

// Questions returns those of the task's run, for the template "questions".
func (d *taskData) Questions() []question { return d.Run.Questions }

// causeData describes the task at which a failure began.
type causeData struct {
	ID, Reason, Message string
	State               stateData
}

func taskPath(id string) string { return "/console/tasks/" + parse.Segment(id) }

type fact struct {
	Name  string
	Value any
	Path  string
}

func (p *page) task() (any, error) {
	id := parse.FromSegment(p.r.PathValue("id"))
	x, err := p.api.tasks.ExplainTask(p.r.Context(), &pb.ExplainTaskRequest{TaskId: id})
	if err != nil {
		return nil, err
	}
	view := pb.TaskView_TASK_VIEW_FULL
	if p.update {
		view = pb.TaskView_TASK_VIEW_BASIC
	}
	resp, err := p.api.tasks.GetTask(p.r.Context(), &pb.GetTaskRequest{TaskId: id, View: view, Blobs: true, Steps: !p.update})
	if err != nil {
		return nil, err
	}
	t := resp.Task
	d := &taskData{ID: t.TaskId, State: p.stateOf(t), Withheld: t.ContentWithheld, Run: &runData{}}
	d.Version = fmt.Sprint(d.State.Class, " ", t.FailedAttempts+t.LostAttempts, " ",
		t.HasSaves, x.WaitsFor, t.UnreadSignals, t.RunningStep != nil, t.GetBegunAgain(), " ", waitVersion(t))
	d.Shown, d.ShownWait = taskVersion(t), waitVersion(t)
	if t.State != pb.TaskState_TASK_STATE_SUCCEEDED {
		d.Progress = p.progress(t.Progress)
	}
	final := t.State >= pb.TaskState_TASK_STATE_SUCCEEDED
	p.Live = !final
	if !final { // else the page shows the rest
		d.Explanation = inOneFormat(clean(x.Explanation))
	}
	if !t.ContentWithheld {
		d.Output = p.output(t.TaskId)
	}
	if p.update { // the browser loads the page again when the version has changed
		return d, nil
	}
	if d.Run, err = p.run(t); err != nil { // the task itself is still worth a page
		d.Run = &runData{Incomplete: fmt.Sprintf(p.T["RunUnread"], short(status.Convert(err).Message(), 200)), Retry: p.T["Retry"], Cancel: p.T["Cancel"], open: true}
	}
	if err == nil && d.Run.Size == "" && !final && !hasHistory(t) {
		d.Run.Timeline = nil // it has little to show yet, and a stream is cheaper than polls
	} else {
		p.Live, p.Polls = d.Run.open, true
	}
	if t.Waiting.GetOpen() == 1 && slices.ContainsFunc(d.Run.Questions, func(q question) bool { return slices.Contains(t.Waiting.TaskIds, q.ID) }) {
		d.Explanation, d.AwaitsQuestion = "", true
	}
	p.Title, p.Subtitle = t.Function, t.TaskId
	notNeeded := t.Failure.GetReason() == string(reason.ParentSucceeded)
	d.Changes, d.Cancel, d.Retry = p.mayChange(t), !final, final && t.State != pb.TaskState_TASK_STATE_SUCCEEDED && !notNeeded
	if _, hadAuthorization := t.Metadata[task.WithheldKey]; hadAuthorization && t.Submitted {
		d.Retry = false // only its caller can run it again
	}
	d.RunNow, d.Signal = waitsOnlyForTime(x) || t.GetStepBackoff(), p.signalForm(t)
	d.FailedSteps = p.failedSteps(t, d.offersPlainRetry())
	d.Copy = p.MayEnqueue(t.Function) && !t.ContentWithheld
	d.Harmless = d.Run.Handled || notNeeded
	if d.Run.Handled {
		d.State = p.handledState(runs.StateOf(t, p.now()))
	}
	if t.Failure != nil {
		d.Failure, d.NoRetry = &named{p.causeOf(t.Failure), clean(messageOf(t.Failure))}, p.noRetry(t)
	}
	d.Facts, d.Attempts = append(p.waitFacts(x), p.facts(t)...), p.attempts(t)
	d.Stack = p.lastStack(d.Attempts)
	if !t.ContentWithheld {
		d.Contents = append(d.Contents, p.content("payload", t.Payload, t.PayloadBlob, t))
		if t.State == pb.TaskState_TASK_STATE_SUCCEEDED {
			d.Contents = append(d.Contents, p.content("result", t.Result, t.ResultBlob, t))
		}
	}
	if name := p.r.FormValue("step"); name != "" {
		value, err := p.stepContent(t, name)
		if err != nil {
			return nil, err
		}
		d.Contents = slices.Insert(d.Contents, 0, value)
	}
	if c := t.Cause; c != nil {
		d.Cause = &causeData{c.TaskId, short(c.Failure.GetReason(), 128), clean(c.Failure.GetMessage()), p.state(c.State)}
	}
	d.Commands = p.commands(t)
	return d, nil
}

// hasHistory reports whether a timeline of the task would show more than its first attempt.
func hasHistory(t *pb.Task) bool {
	return t.HasSaves || t.RunningStep != nil || t.UnreadSignals > 0 || t.FailedAttempts+t.LostAttempts > 0 ||
		len(t.FailedSteps) > 0
}

// waitWords has the key of the words for each name in ExplainTaskResponse.waits_for.
var waitWords = map[string]string{
	"delay":        "WaitDelay",
	"backoff":      "WaitBackoff",
	"sleep":        "WaitSleep",
	"children":     "WaitChildren",
	"dependencies": "WaitDependencies",
	"answer":       "WaitAnswer",
	"worker":       "WaitWorker",
	"turn":         "WaitTurn",
	"older-task":   "WaitOlderTask",
	"signal":       "WaitSignal",
	"cancel":       "WaitCancel",
}

// waitFacts names what keeps a task from its queue, if anything does.
func (lc locale) waitFacts(x *pb.ExplainTaskResponse) []fact {
	var names []string
	for _, wait := range x.GetWaitsFor() {
		names = append(names, cmp.Or(lc.T[waitWords[wait]], clean(wait))) // a newer balancer may know more
	}
	if len(names) == 0 {
		return nil
	}
	return []fact{{Name: lc.T["WaitsFor"], Value: strings.Join(names, ", ")}}
}

// mayChange reports whether the page shows buttons that change a task.
func (p *page) mayChange(t *pb.Task) bool {
	return p.May.Administer || p.May.Submit && t.Owner == p.Caller.GetName()
}

func (p *page) facts(t *pb.Task) []fact {
	all := []fact{{p.T["Function"], t.Function, tasksPath(t.Function, "")}}
	if t.Owner != "" {
		all = append(all, fact{p.T["Owner"], t.Owner, "/console/tasks?" + url.Values{"owner": {t.Owner}}.Encode()})
	}
	if t.Key != "" {
		all = append(all, fact{p.T["Key"], clean(t.Key), keyPath(t.Key)})
	}
	if t.UniqueUntilStart {
		all = append(all, fact{p.T["UniqueToStart"], clean(t.Unique), ""})
	} else if t.Unique != "" {
		all = append(all, fact{p.T["Unique"], clean(t.Unique), ""})
	}
	all = append(all, p.relatives(t)...)
	if len(t.AwaitedSignals) > 0 {
		all = append(all, fact{Name: p.T["AwaitedSignals"], Value: short(strings.Join(t.AwaitedSignals, ", "), 300)})
	}
	if t.UnreadSignals > 0 {
		all = append(all, fact{Name: p.T["UnreadSignals"], Value: p.number(int64(t.UnreadSignals))})
	}
	all = append(all, fact{Name: p.T["Enqueued"], Value: moment(t.EnqueueTime)})
	if t.GetBegunAgain() > 0 {
		all = append(all, fact{Name: p.T["BegunAgain"], Value: p.number(t.GetBegunAgain())},
			fact{Name: p.T["BegunAgainAt"], Value: moment(t.GetBeginAgainTime())})
	}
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
	if !t.Manual {
		all = append(all, fact{Name: p.T["Priority"], Value: t.Priority}, fact{Name: p.T["Attempts"], Value: p.attemptCounts(t)})
	}
	if trace, ok := p.trace(t.Metadata); ok {
		all = append(all, trace)
	}
	for _, k := range slices.Sorted(maps.Keys(t.Metadata)) {
		search := metadataPath(k, t.Metadata[k])
		if k == task.WithheldKey { // no filter may name it
			search = ""
		}
		all = append(all, fact{p.T["Metadata"], clean(k + "=" + t.Metadata[k]), search})
	}
	return all
}

// relatives returns the facts that name other tasks, or the principal that has answered this one.
func (lc locale) relatives(t *pb.Task) (all []fact) {
	if t.CleanUp {
		all = append(all, fact{lc.T["CleanUpOf"], t.ParentId, taskPath(t.ParentId)})
	} else if t.ParentId != "" {
		all = append(all, fact{lc.T["Parent"], t.ParentId, taskPath(t.ParentId)})
	}
	var children int64
	for _, c := range t.Children {
		children += int64(c.Tasks)
	}
	if children > 0 {
		all = append(all, fact{lc.T["Children"], lc.counted(children, "OneTask", "SoManyTasks"), (&filter{Parent: t.TaskId}).path()})
	}
	if t.CallbackTaskId != "" {
		all = append(all, fact{lc.T["Callback"], t.CallbackTaskId, taskPath(t.CallbackTaskId)})
	}
	if senders := signalSenders(t); senders != "" {
		all = append(all, fact{Name: lc.T["SignalsSentBy"], Value: senders})
	}
	if n := len(t.Attempts); n > 0 && t.FinishTime != nil && t.Attempts[n-1].AnsweredBy != "" {
		all = append(all, fact{Name: lc.T["AnsweredBy"], Value: t.Attempts[n-1].AnsweredBy})
	}
	return all
}

// commands returns command lines that read or repeat the task.
func (p *page) commands(t *pb.Task) []string {
	scheme := "http://"
	if usesTLS(p.r) {
		scheme = "https://"
	}
	grpcurl := "grpcurl -plaintext"
	if p.hasTLS {
		grpcurl = "grpcurl"
	}
	all := []string{
		"reparto get " + p.BalancerFlags() + " " + argument(t.TaskId),
		"reparto tree " + p.BalancerFlags() + " " + argument(t.TaskId),
		grpcurl + ` -d '{"task_id":"` + t.TaskId + `"}' ` + p.Balancer + " reparto.v1.TaskService/GetTask",
	}
	if mountOf(p.r) == ownMount { // an application serves only the console
		all = append([]string{"curl " + scheme + clean(p.r.Host) + "/v1/tasks/" + parse.Segment(t.TaskId)}, all...)
	}
	if t.ResultBlob != nil {
		all = append(all, "reparto wait "+p.BalancerFlags()+" -o result "+argument(t.TaskId))
	}
	if text := string(t.Payload); !t.ContentWithheld && t.PayloadBlob == nil && len(text) <= 1000 && clean(text) == text {
		all = append(all, "reparto enqueue "+p.BalancerFlags()+" "+argument(t.Function)+" "+shell.Word(text))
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

// download sends the payload, the result, the log, the output or a step of a task as a file.
func (c *Console) download(w http.ResponseWriter, r *http.Request) {
	p, err := c.open(r)
	if part := r.PathValue("part"); err == nil && (part == "log" || part == "output") {
		p.downloadOutput(w, parse.FromSegment(r.PathValue("id")), part)
		return
	}
	if err == nil && r.PathValue("part") == "step" {
		p.downloadStep(w, parse.FromSegment(r.PathValue("id")), r.FormValue("name"))
		return
	}
	var resp *pb.GetTaskResponse
	if err == nil {
		resp, err = p.api.tasks.GetTask(r.Context(), &pb.GetTaskRequest{TaskId: parse.FromSegment(r.PathValue("id")), View: pb.TaskView_TASK_VIEW_FULL})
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
	sendFile(w, resp.Task.TaskId, part, content)
}

func sendFile(w http.ResponseWriter, id, part string, content []byte) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+strings.ReplaceAll(id, ":", "-")+"-"+part+`"`)
	_, _ = w.Write(content) // fails if the browser has disconnected
}
