package console

import (
	"encoding/json"
	"regexp"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

// answerFormat says which answers approve a manual task. Each value is also the translation key of the hint below the
// form.
type answerFormat string

const (
	wantsText answerFormat = "WantsText"
	wantsJSON answerFormat = "WantsJSON"
	wantsYes  answerFormat = "WantsYes"
)

// formatOf returns the answer format of a manual task. The caller must have read t with its payload.
func formatOf(t *pb.Task) answerFormat {
	switch {
	case t.GetMetadata()["answer-format"] == "json":
		return wantsJSON
	case asksAboutToolCall(t):
		return wantsYes
	}
	return wantsText
}

var toolApprovalName = regexp.MustCompile(`/approval(/\d+)?$`)

// asksAboutToolCall reports whether an SDK's adapter for agents has asked the question. The name and the payload of
// such a child are a stored format, so this also holds for the questions of released workers.
func asksAboutToolCall(t *pb.Task) bool {
	if !toolApprovalName.MatchString(t.GetChildName()) {
		return false
	}
	if t.GetPayloadBlob() != nil {
		return true
	}
	var call struct {
		Tool      *string `json:"tool"`
		Arguments *string `json:"arguments"`
	}
	if json.Unmarshal(t.GetPayload(), &call) != nil {
		return false
	}
	return call.Tool != nil && call.Arguments != nil
}

// approval returns the result that approves a question. An answer is final, so approval refuses a text that the
// handler can't decode, or would take for a rejection.
func (a *action) approval(id, text string) ([]byte, error) {
	t, err := runs.Get(a.r.Context(), a.api.tasks, id, pb.TaskView_TASK_VIEW_FULL)
	if status.Code(err) == codes.NotFound || status.Code(err) == codes.PermissionDenied {
		return []byte(text), nil // AnswerTask says why
	}
	if err != nil {
		return nil, err
	}
	result, problem := formatOf(t).approval(text)
	if problem != "" && t.GetFinishTime() == nil {
		return nil, &fieldError{"answer", a.T[problem]}
	}
	return []byte(result), nil
}

// approval converts the text of a form to the task's result. If that result would not approve the task, problem is the
// translation key of the error message.
func (f answerFormat) approval(text string) (result, problem string) {
	if f == wantsYes {
		switch strings.ToLower(strings.TrimSpace(text)) {
		case "", "yes", `"yes"`, "true":
			return "yes", ""
		}
		return text, "NotYes"
	}
	isJSON := json.Valid([]byte(text)) && utf8.ValidString(text)
	if f == wantsJSON && !isJSON {
		return text, "NotJSON"
	}
	return text, ""
}

// Hint returns the translation key of the hint below the form.
func (f answerFormat) Hint() string { return string(f) }

// NeedsText reports whether the user must enter a text to approve.
func (f answerFormat) NeedsText() bool { return f == wantsJSON }
