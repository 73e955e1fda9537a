package console

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/auth"
	"reparto/internal/wire/runs"
)

const questionsPerPage = 20

// question is a manual task that waits for its answer, in the template "questions".
type question struct {
	ID, Name, Function, Times string
	Shown                     string   // its taskVersion
	Payload                   *content // nil if the caller may not see it
	MayAnswer                 bool
	Format                    answerFormat
}

// approvalsData is the data of the template "approvals".
type approvalsData struct {
	Questions     []question
	Filter        *filter
	Next, Nothing string
}

func (p *page) approvals() (any, error) {
	f := p.filter()
	selected, err := f.wire()
	if err != nil {
		return nil, err
	}
	selected.Manual, selected.State = true, pb.TaskState_TASK_STATE_SCHEDULED
	req := &pb.ListTasksRequest{Filter: selected, Order: pb.TaskOrder_TASK_ORDER_ENQUEUED}
	found, token, err := p.api.search(req, questionsPerPage, func(t *pb.Task) bool { return runs.StateOf(t, p.now()) == runs.Unanswered })
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(found))
	for i, t := range found {
		ids[i] = t.GetTaskId()
	}
	d := &approvalsData{Filter: f, Next: p.next(token), Nothing: p.nothing(token, "NoQuestions")}
	if f.Any() {
		d.Nothing = p.nothing(token, "NoSuchQuestions")
	}
	d.Questions, err = p.questions(ids)
	return d, err
}

// questions reads manual tasks with their payloads. It leaves out those that were deleted meanwhile.
func (p *page) questions(ids []string) (all []question, _ error) {
	for _, id := range ids {
		t, err := runs.Get(p.r.Context(), p.api.tasks, id, pb.TaskView_TASK_VIEW_FULL)
		if status.Code(err) == codes.NotFound {
			continue
		} else if err != nil {
			return nil, err
		}
		q := question{
			ID: id, Name: id, Function: t.GetFunction(), MayAnswer: p.May.Administer || auth.Matches(p.Caller.GetAnswer(), t.GetFunction()),
			Times: fmt.Sprintf(p.T["AskedAndExpires"], p.duration(p.now().Sub(t.GetEnqueueTime().AsTime())), p.duration(t.GetExpireTime().AsTime().Sub(p.now()))),
		}
		q.Format, q.Shown = formatOf(t), taskVersion(t)
		if t.GetParentId() != "" {
			q.Name = t.GetParentId() + " › " + t.GetChildName()
		}
		if !t.GetContentWithheld() {
			q.Payload = new(p.content("payload", t.GetPayload(), t.GetPayloadBlob(), t))
		}
		all = append(all, q)
	}
	return all, nil
}

// answer gives a manual task the form's text as its result, or as the message of its rejection.
func (a *action) answer() (outcome, error) {
	req := &pb.AnswerTaskRequest{TaskId: a.subject.name}
	text, word := strings.ReplaceAll(a.r.PostFormValue("answer"), "\r\n", "\n"), "HasApproved"
	switch do := a.r.PostFormValue("do"); do {
	case "approve":
		result, err := a.approval(req.GetTaskId(), text)
		if err != nil {
			return outcome{}, err
		}
		req.Result = result
	case "reject":
		req.Failure, word = &pb.Failure{Reason: string(reason.Rejected), Message: text}, "HasRejected"
	default:
		return outcome{}, status.Errorf(codes.InvalidArgument, "%q is no answer; give approve or reject", short(do, 20))
	}
	if _, err := a.api.tasks.AnswerTask(a.r.Context(), req); err != nil {
		return outcome{}, err
	}
	return a.done(word), nil
}
