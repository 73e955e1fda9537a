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

// answerFormat says which answers approve a question. Its value is the key of the form's hint.
type answerFormat string

const (
	wantsText answerFormat = "WantsText"
	wantsJSON answerFormat = "WantsJSON"
	wantsYes  answerFormat = "WantsYes"
)

// formatOf returns the format of a manual task, which must have its payload.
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
		return nil, status.Error(codes.InvalidArgument, a.T[problem])
	}
	return []byte(result), nil
}

// approval returns the result for a form's text, and the key of a message if that result does not approve.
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

// Hint returns the key of the text below the form.
func (f answerFormat) Hint() string { return string(f) }

// NeedsText reports whether an empty form can't approve.
func (f answerFormat) NeedsText() bool { return f == wantsJSON }
