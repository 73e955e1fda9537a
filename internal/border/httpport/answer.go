package httpport

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/parse"
)

// answerNames refuses other words for a failure: to ignore one would turn a rejection into a success.
var answerNames = names{
	query:     []string{"fail"},
	misplaced: []string{"failure", "reason", "reject", "error", "message", "result", "text", "answer"},
	instead:   "; the body is the result, or with ?fail=REASON the message of a failure",
}

// verdicts are the words with which a sender may try to approve or reject. They are compared exactly, since
// names such as approver or failure_url may be those of a webhook.
var verdicts = strings.Fields(`
	approve approved approval accept accepted allow allowed grant granted confirm confirmed
	ok yes success succeed succeeded
	reject rejected rejection decline declined deny denied refuse refused disapprove disapproved
	no fail fails failed failure error abort aborted cancel canceled cancelled`)

// verdictNames are parameters that hold a verdict, and choiceNames those that do if their value is one.
var (
	verdictNames = []string{"verdict", "decision", "outcome"}
	choiceNames  = []string{"status", "state", "action", "do"}
)

// refuseVerdict refuses a query with a verdict that the route would ignore. The first answer is final.
func refuseVerdict(query url.Values) error {
	isVerdict := func(word string) bool { return slices.Contains(verdicts, strings.ToLower(word)) }
	for name, values := range query {
		word := strings.TrimLeft(strings.TrimPrefix(strings.ToLower(name), "is"), "-_")
		chooses := slices.Contains(choiceNames, word) && slices.ContainsFunc(values, isVerdict)
		if name != "fail" && (chooses || isVerdict(word) || slices.Contains(verdictNames, word)) {
			return badParameter(fmt.Sprintf("%.100q", name), "looks like a verdict, and would be ignored"+answerNames.instead)
		}
	}
	return nil
}

// answerTask gives a manual task the body as its result. With the parameter fail, the task fails
// with that reason, and the body is the message.
func (b *Border) answerTask(w http.ResponseWriter, r *http.Request) error {
	req, fail := &pb.AnswerTaskRequest{TaskId: parse.FromSegment(r.PathValue("id"))}, r.URL.Query()["fail"]
	if len(fail) > 1 {
		return badParameter("fail", "is given more than once")
	}
	if err := refuseVerdict(r.URL.Query()); err != nil {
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
