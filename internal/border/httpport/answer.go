package httpport

import (
	"net/http"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
)

// answerNames refuses other words for a failure: to ignore one would turn a rejection into a success.
var answerNames = names{
	query:     []string{"fail"},
	misplaced: []string{"failure", "reason", "reject", "error", "message", "result", "text", "answer"},
	instead:   "; the body is the result, or with ?fail=REASON the message of a failure",
}

// answerTask gives a manual task the body as its result. With the parameter fail, the task fails
// with that reason, and the body is the message.
func (b *Border) answerTask(w http.ResponseWriter, r *http.Request) error {
	req, fail := &pb.AnswerTaskRequest{TaskId: parse.FromSegment(r.PathValue("id"))}, r.URL.Query()["fail"]
	if len(fail) > 1 {
		return badParameter("fail", "is given more than once")
	}
	if err := refuseContradiction(r.URL.Query()); err != nil {
		return err
	}
	resp, err := doWithBody[*pb.AnswerTaskResponse](b, w, r, pb.TaskService_AnswerTask_FullMethodName, req, func(body []byte) {
		if len(fail) == 0 {
			req.Result = body
		} else {
			req.Failure = &pb.Failure{Reason: strings.ToValidUTF8(fail[0], "\uFFFD"), Message: strings.ToValidUTF8(string(body), "\uFFFD")}
		}
	})
	if err != nil {
		return err
	}
	return writeTask(w, http.StatusOK, resp.GetTask())
}
