package httpport

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"
	"uuid"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/text/parse"
)

// route is a route for clients without a library, such as curl.
type route struct {
	handle func(http.ResponseWriter, *http.Request) error
	names
}

// plain returns the routes by their patterns. openapi.yaml describes them.
func (b *Border) plain() map[string]route {
	waits := names{query: []string{waitParameter.name}}
	return map[string]route{
		"POST /v1/functions/{function...}":      {b.runFunction, names{headers: functionHeaders, misplaced: []string{waitParameter.name, "async", "idempotency_key"}}},
		"POST /v1/streams/{function...}":        {b.streamFunction, names{headers: functionHeaders}},
		"GET /v1/tasks":                         {b.listTasks, names{query: append(namesOf(listParameters), "metadata"), misplaced: []string{"status"}}},
		"GET /v1/tasks/{id}":                    {b.getTask, names{query: []string{waitParameter.name, stepsParameter.name}}},
		"GET /v1/tasks/{id}/result":             {b.getResult, waits},
		"GET /v1/tasks/{id}/events":             {handle: b.sendEvents},
		"GET /v1/tasks/{id}/output":             {b.sendOutput, names{query: outputParameters}},
		"POST /v1/tasks/{id}/cancel":            {handle: bodiless(b.cancelTask)},
		"POST /v1/tasks/{id}/answer":            {b.answerTask, answerNames},
		"POST /v1/tasks/{id}/retry":             {bodiless(b.retryTask), retryNames},
		repairRoute:                             {bodiless(b.repairTask), repairNames},
		"POST /v1/tasks/{id}/signals/{name...}": {b.sendSignal, signalNames},
		"POST /v1/tasks/{id}/run-now":           {bodiless(b.runTaskNow), runNowNames},
		"POST /v1/tasks/{id}/reschedule":        {bodiless(b.rescheduleTask), rescheduleNames},
		"POST /v1/tasks/{id}/delete":            {handle: bodiless(b.deleteTask)},
		"GET /v1/openapi.yaml":                  {handle: describe},
	}
}

func (b *Border) addRoutes() {
	for pattern, route := range b.plain() {
		route.foreign = warnOnce(b.o.Log, pattern)
		check := route.check
		if pattern == repairRoute {
			check = checkRepair(check)
		} else if strings.HasPrefix(pattern, http.MethodPost) {
			check = refusingDryRun(check)
		}
		b.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			err := check(r)
			if err == nil {
				route.warn(w, r)
				err = route.handle(w, r)
			}
			if err != nil {
				b.refuse(w, r, err)
			}
		})
	}
}

// do makes a call of the contract for the caller of a request.
func do[Resp proto.Message](ctx context.Context, b *Border, r *http.Request, method string, req proto.Message) (resp Resp, err error) {
	m, err := b.call(ctx, CallerOf(r), method, req)
	if err != nil {
		return resp, err
	}
	return m.(Resp), nil
}

// runDurable enqueues a task and waits for its outcome. If the wait ends before that, the
// response says where the client can ask for the outcome.
func (b *Border) runDurable(w http.ResponseWriter, r *http.Request, t *pb.EnqueueTask, wait time.Duration) error {
	unnamed := t.TaskId == ""
	if unnamed { // chosen here, so that it is known even if RunTask fails
		t.TaskId, t.FreshId = uuid.NewV7().String(), true
	}
	ctx, large := b.services.DeferLargeResult(r.Context())
	r = r.WithContext(ctx)
	var now *pb.Task
	req := &pb.RunTaskRequest{Task: t, Wait: durationpb.New(max(wait, time.Millisecond))} // 0 would be the default
	target := api.UploadTarget{Function: t.Function, TaskID: t.TaskId, IsJob: true}
	call := payloadCall{pb.TaskService_RunTask_FullMethodName, req, target}
	resp, err := doWithPayload[*pb.RunTaskResponse](b, w, r, call, func(payload []byte, ref string) {
		t.Payload, t.PayloadRef = payload, ref
	})
	if err == nil {
		now = resp.GetTask()
	} else if first := api.FrameError(err).GetMetadata()["first_task_id"]; first != "" && unnamed {
		now, err = b.waitFor(r, first, wait)
	} else {
		now, err = b.unfinished(r, t.GetTaskId(), err)
	}
	if err != nil {
		return err
	}
	if finished(now) && (wait > 0 || resp.GetExisted()) {
		err := b.sendResultOfJob(w, r, pb.TaskService_RunTask_FullMethodName, now, large)
		isDownloadRefused := err != nil && large.Exists()
		if !isDownloadRefused { // a refusal would look as if the job had not run
			return err
		}
	}
	w.Header().Set("Location", taskPath(now.GetTaskId()))
	w.Header().Set(taskIDHeader, now.GetTaskId())
	return writeTask(w, http.StatusAccepted, now)
}

// unfinished returns the task whose wait ended with an error because the balancer is
// stopping, so that the client can ask the next balancer, or because its result is too large
// for a message. It returns other errors unchanged.
func (b *Border) unfinished(r *http.Request, id string, err error) (*pb.Task, error) {
	if why := reasonOf(toConnect(err)); why == string(reason.Draining) || why == resultIsBlob {
		if t, _ := b.taskNow(r, id); t != nil {
			return t, nil
		}
	}
	return nil, err
}

// resultIsBlob is the reason of the error for a result that is too large for a message.
const resultIsBlob = string(reason.ResultIsBlob)

// taskNow returns a task in its current state, without a result that is too large for a
// message.
func (b *Border) taskNow(r *http.Request, id string) (*pb.Task, error) {
	req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_BASIC}
	resp, err := do[*pb.GetTaskResponse](r.Context(), b, r, pb.TaskService_GetTask_FullMethodName, req)
	if err != nil && reasonOf(toConnect(err)) == resultIsBlob {
		req = &pb.GetTaskRequest{TaskId: id, Blobs: true}
		resp, err = do[*pb.GetTaskResponse](r.Context(), b, r, pb.TaskService_GetTask_FullMethodName, req)
	}
	return resp.GetTask(), err
}

// waited returns the task of a request: at once, or with the parameter wait when it has its
// outcome or that time has passed.
func (b *Border) waited(r *http.Request) (*pb.Task, error) {
	id := parse.FromSegment(r.PathValue("id"))
	var wait time.Duration
	if _, err := waitParameter.apply(&wait, r.URL.Query()[waitParameter.name]); err != nil {
		return nil, api.Invalid("wait", err.Error())
	}
	return b.waitFor(r, id, wait)
}

func (b *Border) waitFor(r *http.Request, id string, wait time.Duration) (*pb.Task, error) {
	if wait == 0 { // WaitTask would use its default
		return b.taskNow(r, id)
	}
	resp, err := do[*pb.WaitTaskResponse](r.Context(), b, r, pb.TaskService_WaitTask_FullMethodName, &pb.WaitTaskRequest{
		TaskId: id, Timeout: durationpb.New(wait), View: pb.TaskView_TASK_VIEW_BASIC,
	})
	if err != nil {
		return b.unfinished(r, id, err)
	}
	return resp.GetTask(), nil
}

func (b *Border) getTask(w http.ResponseWriter, r *http.Request) error {
	var steps bool
	if _, err := stepsParameter.apply(&steps, r.URL.Query()[stepsParameter.name]); err != nil {
		return badParameter(stepsParameter.name, err.Error())
	}
	t, err := b.waited(r)
	if err != nil {
		return err
	}
	// WaitTask returns no stacks, children or running step.
	mayHaveMore := t.GetFailedAttempts() > 0 || t.GetHasSaves() || t.GetState() == pb.TaskState_TASK_STATE_RUNNING
	if mayHaveMore && r.URL.Query().Has(waitParameter.name) {
		if whole, _ := b.taskNow(r, t.GetTaskId()); whole.GetState() == t.GetState() {
			t = whole
		}
	}
	if steps && (t.GetHasSaves() || t.GetUnreadSignals() > 0 || len(t.GetAttempts()) > 0) {
		req := &pb.GetTaskRequest{TaskId: t.GetTaskId(), View: pb.TaskView_TASK_VIEW_FULL, Blobs: true, Steps: true}
		resp, err := do[*pb.GetTaskResponse](r.Context(), b, r, pb.TaskService_GetTask_FullMethodName, req)
		if err != nil {
			return err
		}
		t.Steps, t.Signals = resp.GetTask().GetSteps(), resp.GetTask().GetSignals()
		t.FailedSteps = resp.GetTask().GetFailedSteps()
	}
	return writeTask(w, http.StatusOK, t)
}

func (b *Border) getResult(w http.ResponseWriter, r *http.Request) error {
	ctx, large := b.services.DeferLargeResult(r.Context())
	t, err := b.waited(r.WithContext(ctx))
	if err != nil {
		return err
	}
	return b.sendResultOfJob(w, r, pb.TaskService_WaitTask_FullMethodName, t, large)
}

func (b *Border) cancelTask(w http.ResponseWriter, r *http.Request) error {
	resp, err := do[*pb.CancelTaskResponse](r.Context(), b, r, pb.TaskService_CancelTask_FullMethodName, &pb.CancelTaskRequest{TaskId: parse.FromSegment(r.PathValue("id"))})
	if err != nil {
		return err
	}
	return writeTask(w, http.StatusOK, resp.GetTask())
}

var dependentsParameter = option[pb.RetryTaskRequest]{"include_dependents", func(req *pb.RetryTaskRequest, v string) (err error) {
	req.IncludeDependents, err = parse.Bool(v)
	return err
}}

var repeatFailedParameter, dropSignalParameter = flagParameter("repeat_failed"), flagParameter("drop_signal")

func flagParameter(name string) option[bool] {
	return option[bool]{name, func(to *bool, v string) (err error) {
		*to, err = parse.Bool(v)
		return err
	}}
}

// readRepeat reads which failed steps a retry repeats. A name may have commas, so each has its own parameter.
func readRepeat(req *pb.RetryTaskRequest, r *http.Request) error {
	query := r.URL.Query()
	if _, err := repeatFailedParameter.apply(&req.RepeatFailed, query[repeatFailedParameter.name]); err != nil {
		return badParameter(repeatFailedParameter.name, err.Error())
	}
	for _, name := range query["repeat_steps"] {
		if !utf8.ValidString(name) {
			return badParameter("repeat_steps", "give the name of a failed step in UTF-8")
		}
		req.RepeatSteps = append(req.RepeatSteps, name)
	}
	return nil
}

var retryNames = names{
	query: []string{
		dependentsParameter.name, "from_name", "repeat_steps", repeatFailedParameter.name, dropSignalParameter.name,
	},
	misplaced: []string{"from", "from_step", "repeat", "repeat_step"},
}

func readRetry(req *pb.RetryTaskRequest, r *http.Request) error {
	req.TaskId = parse.FromSegment(r.PathValue("id"))
	if _, err := dependentsParameter.apply(req, r.URL.Query()[dependentsParameter.name]); err != nil {
		return api.Invalid("query", dependentsParameter.name+": "+err.Error())
	}
	if from, given := r.URL.Query()["from_name"]; given {
		if len(from) > 1 || from[0] == "" || !utf8.ValidString(from[0]) { // an empty one would be a plain retry
			return badParameter("from_name", "give the name of one step, sleep, receive or child, or leave the parameter out")
		}
		req.FromName = from[0]
	}
	if _, err := dropSignalParameter.apply(&req.DropSignal, r.URL.Query()[dropSignalParameter.name]); err != nil {
		return badParameter(dropSignalParameter.name, err.Error())
	}
	return readRepeat(req, r)
}

func (b *Border) retryTask(w http.ResponseWriter, r *http.Request) error {
	req := &pb.RetryTaskRequest{}
	if err := readRetry(req, r); err != nil {
		return err
	}
	resp, err := do[*pb.RetryTaskResponse](r.Context(), b, r, pb.TaskService_RetryTask_FullMethodName, req)
	if err != nil {
		return err
	}
	return writeRetried(w, resp)
}

func writeRetried(w http.ResponseWriter, resp *pb.RetryTaskResponse) error {
	s, err := stateOf(resp.GetTask())
	if err == nil && resp.GetPlan() != nil {
		s.Plan, err = protoNames.Marshal(resp.GetPlan())
	}
	if err == nil && resp.GetDependents() != nil {
		s.Dependents, err = protoNames.Marshal(resp.GetDependents())
	}
	if err == nil {
		s.MaybeUndone, s.Warning = resp.GetMaybeUndone(), w.Header().Get(warningHeader)
		s.NewKeys, s.KeptChildren = resp.GetNewKeys(), resp.GetKeptChildren()
		s.RetriedAncestors = resp.GetRetriedAncestors()
		writeJSON(w, http.StatusOK, s)
	}
	return err
}

func (b *Border) deleteTask(w http.ResponseWriter, r *http.Request) error {
	_, err := do[*pb.DeleteTaskResponse](r.Context(), b, r, pb.TaskService_DeleteTask_FullMethodName, &pb.DeleteTaskRequest{TaskId: parse.FromSegment(r.PathValue("id"))})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (b *Border) listTasks(w http.ResponseWriter, r *http.Request) error {
	req, err := listOf(r)
	if err != nil {
		return err
	}
	resp, err := do[*pb.ListTasksResponse](r.Context(), b, r, pb.TaskService_ListTasks_FullMethodName, req)
	if err != nil {
		return err
	}
	page, err := protoNames.Marshal(resp)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, json.RawMessage(page))
	return nil
}

// protoNames writes fields under their names in the contract, as all documents do, and
// empty lists too.
var protoNames = protojson.MarshalOptions{UseProtoNames: true}

// finished reports whether a task has its outcome.
func finished(t *pb.Task) bool { return t.GetState() >= pb.TaskState_TASK_STATE_SUCCEEDED }

// taskState is a task in JSON. Text repeats the result if that is text, since JSON has
// bytes only in base64.
type taskState struct {
	Done bool    `json:"done"`
	Text *string `json:"text,omitempty"`
	// ResultURL is the path of a result that is too large for Task.
	ResultURL string          `json:"result_url,omitempty"`
	Task      json.RawMessage `json:"task"`
	// Warning repeats warningHeader.
	Warning string `json:"warning,omitempty"`
	// The other fields are set only by a retry.
	Dependents       json.RawMessage `json:"dependents,omitempty"`
	Plan             json.RawMessage `json:"plan,omitempty"`
	MaybeUndone      []string        `json:"maybe_undone,omitempty"`
	NewKeys          []string        `json:"new_keys,omitempty"`
	KeptChildren     []string        `json:"kept_children,omitempty"`
	RetriedAncestors []string        `json:"retried_ancestors,omitempty"`
}

func stateOf(t *pb.Task) (taskState, error) {
	s := taskState{Done: finished(t)}
	t.Payload = nil // CancelTask and RetryTask return it
	if len(t.GetResult()) > 0 && utf8.Valid(t.GetResult()) {
		s.Text = proto.String(string(t.GetResult()))
	}
	if t.GetResultBlob().GetSizeBytes() > int64(len(t.GetResult())) {
		s.ResultURL = resultPath(t.GetTaskId())
	}
	var err error
	s.Task, err = protoNames.Marshal(t)
	return s, err
}

func writeTask(w http.ResponseWriter, status int, t *pb.Task) error {
	s, err := stateOf(t)
	if err != nil {
		return err
	}
	s.Warning = w.Header().Get(warningHeader)
	writeJSON(w, status, s)
	return nil
}
